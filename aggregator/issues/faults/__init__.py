"""A broken machine gets one issue, and the errors that its fault explains are held.

Begin with `holds`. `machines` lists the faulty machines and their held errors, and `fault_text` has the words.
"""
