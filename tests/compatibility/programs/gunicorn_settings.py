import reporter

timeout = 8
