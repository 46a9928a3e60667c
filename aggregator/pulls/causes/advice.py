"""What to do about each cause of an error in a running program."""

from aggregator.output.categories import Category

ADVICE: dict[Category, str] = {
    "dependency_missing": "Add the package to the project's dependencies, and install them again.",
    "import_error": "Compare the imported name with the installed version, and look for a circular import.",
    "syntax_error": "Correct the named line, and check the version of the language on that machine.",
    "yaml_syntax": "Correct the indentation or the quotes at the named line.",
    "environment_variable": "Set the variable where the program starts, and add it to the example file.",
    "configuration_error": "Correct the named setting, and compare it with a machine where it works.",
    "api_contract_mismatch": "Adapt the call to the new version of the library or service, or pin the old one.",
    "file_missing": "Check the path and the working directory, and that the deployment includes the file.",
    "command_missing": "Install the command, or add its folder to the PATH of the program.",
    "permission_denied": "Check the program's account, the mode of the file, and the rights of its token.",
    "network_timeout": "Check that the other side runs and can be reached. Retry with a growing delay.",
    "rate_limited": "Make fewer requests, wait as long as the service asks, or raise the quota.",
    "resource_exhausted": "Free or add memory, disk or descriptors, and look for a leak.",
    "docker_build": "Build the image locally, and correct the named instruction of the Dockerfile.",
    "test_failure": "Run the first failing test locally, at the same commit.",
    "unknown": "Read the innermost frame of your own code, and the changes of the first release that failed.",
}
