"""The demo: a fleet on one machine that files to the GitHub stand-in of `tests/github`.

`make demo` runs the short story, and `make demo-full` the full one.

story        the steps of both stories, one function each
  stage      the directory and the processes of the demo
    hub      the GitHub stand-in and its switches
    actor    one node of the demo
  watch      reads the state of the nodes and waits for it
    shop/    programs that fail, each in its own way; they also write down what really happened
  cast       lists the bugs: in which program, on which nodes, with what severity
  planted    secrets that must not turn up anywhere
verdict      compares the result with what really happened; pure
play         runs the story and collects the result
  progress   prints each step, issue and draft when it appears
summary      the text at the end
"""
