"""The releases of users' services: which ones an error occurred in, and which one replaced which.

`releases` counts an error by release. `versions` and `release_order` sort the releases, `deployments` and `running`
tell where they run, and `baseline` chooses the release with which another one is compared.
"""
