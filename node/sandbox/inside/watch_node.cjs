// Every Node of a check loads this file. It does for Jest and Vitest what watch_python.py does for pytest.
const fs = require("fs");
const path = require("path");

const RESULTS = path.join(__dirname, "results");
const JEST = /\/(jest(-cli)?\/bin\/jest|(react-scripts|craco(\/dist)?)\/scripts\/test)\.js$/;
const VITEST = /\/vitest\/vitest\.mjs$/;
const YARN = /\/yarn(pkg|-[\w.-]+)?(\.c?js)?$/;

const nameFile = (file) => path.relative(path.join(__dirname, "../repository"), file);
const classify = (message) => (/^(AssertionError|Error: (expect|Snapshot))/.test(message) ? "failed" : "error");
const plain = (text) => String(text || "").replace(/\x1b\[[\d;]*m|● Test suite failed to run|\n +at .*/g, "").trim();

// An assertion of Vitest shortens an unexpected exception, and has all of it in `actual` or `cause`.
function describe(error, depth = 0) {
  if (!error || depth > 5) return "";
  const thrown = /throw/.test(error.message) && typeof error.actual === "string" ? error.actual : "";
  const actual = thrown.replace(/^"|"$/g, "");
  const received = actual && `${actual}\nReceived message: "${actual}"`;
  return [`${error.name}: ${error.message}`, received, describe(error.cause, depth + 1)].filter(Boolean).join("\n");
}

// Returns whether a test is red.
function save(tests) {
  const file = path.join(RESULTS, `${(Date.now() / 1000).toFixed(6)}-${process.pid}`);
  fs.writeFileSync(file, JSON.stringify({ tests, path: (process.env.PATH || "").split(":"), variables: process.env }));
  return tests.some(([, outcome]) => outcome !== "passed" && outcome !== "skipped");
}

function readJest(results) {
  const tests = [];
  for (const file of results.testResults) {
    const name = nameFile(file.testFilePath);
    if (file.testExecError) tests.push([name, "unloaded", plain(file.failureMessage)]);
    for (const test of file.testResults) {
      const message = plain(test.failureMessages[0]);
      const outcomes = { passed: test.failing ? "skipped" : "passed", failed: classify(message) };
      tests.push([[name, ...test.ancestorTitles, test.title].join(" > "), outcomes[test.status] || "skipped", message]);
    }
  }
  if (save(tests)) results.success = true;
  return results;
}

function readTask(task, name) {
  const { state, errors } = task.result || {};
  const message = errors && errors.length ? plain(describe(errors[0])) : "";
  if (!task.tasks) {
    const outcomes = { pass: task.fails ? "skipped" : "passed", fail: classify(message) };
    return [[name, outcomes[state] || "skipped", message]];
  }
  const tests = task.tasks.flatMap((each) => readTask(each, `${name} > ${each.name}`));
  return message ? [[name, "unloaded", message], ...tests] : tests;
}

class VitestReporter {
  // Vitest 2 calls only `onFinished`, Vitest 4 only `onTestRunEnd`, and Vitest 3 both.
  onTestRunEnd(modules, errors) {
    this.onFinished(modules.map((each) => each.task), errors);
  }

  onFinished(files = [], errors = []) {
    if (this.isSaved) return;
    this.isSaved = true;
    const nameOf = (file) => (file.projectName ? `${file.projectName}: ` : "") + nameFile(file.filepath);
    if (save(files.flatMap((file) => readTask(file, nameOf(file)))) && !errors.length) {
      process.on("exit", () => (process.exitCode = 0));
    }
  }
}

// Jest calls this as its processor of results, and Vitest constructs it as a reporter.
module.exports = function (results) {
  return new.target ? new VitestReporter() : readJest(results);
};

function addOptions(...options) {
  const isBail = (word) => /^(--bail(=.*)?|-b)$/.test(word);
  const words = process.argv.filter((word, at, all) => !isBail(word) && !(isBail(all[at - 1]) && /^\d+$/.test(word)));
  words.splice(words.includes("--") ? words.indexOf("--") : words.length, 0, ...options);
  process.argv.splice(0, Infinity, ...words);
  process.env.AGGREGATOR_TESTING = "1";
}

// A script may replace NODE_OPTIONS, and Yarn starts the script's programs with `process.execPath` instead of
// the `node` in PATH. So that path must load this file, too.
function wrapExecPath() {
  const wrapper = path.join(__dirname, `node-${process.pid}`);
  fs.writeFileSync(wrapper, `#!/bin/sh\nexec '${process.execPath}' '--require=${__filename}' "$@"\n`, { mode: 0o755 });
  process.execPath = wrapper;
}

function findProgram() {
  try {
    return require.resolve(process.argv[1]);
  } catch {
    return "";
  }
}

if (!process.env.AGGREGATOR_TESTING && fs.existsSync(RESULTS)) {
  const program = findProgram();
  if (YARN.test(program)) wrapExecPath();
  if (JEST.test(program)) addOptions("--no-bail", `--testResultsProcessor=${__filename}`);
  if (VITEST.test(program)) addOptions("--bail=0", "--reporter=default", `--reporter=${__filename}`);
}
