import reporter


def pay(order):
    reporter.log_order()
    raise LookupError("no such order")


def greet(customer):
    reporter.log_customer()
