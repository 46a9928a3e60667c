import reporter
import streamlit


def draw_revenue():
    return {}["quarter"]


streamlit.write(draw_revenue())
