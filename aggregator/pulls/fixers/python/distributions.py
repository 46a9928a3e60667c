"""Which distribution on PyPI provides a Python module.

The names are an extract of pyimport2pkg 1.0.0 (MIT licence, built on 2025-12-06): the most downloaded distributions.
Modules that several of them provide are left out, and so are tools for tests and development. The versions were the
newest ones in November 2026.
"""

from typing import NamedTuple

from aggregator.pulls.fixers.python.import_names import NAMES

TABLE_PYTHON = 11  # these versions may have no release for a Python older than 3.11


class Distribution(NamedTuple):
    name: str
    version: str  # empty: unknown
    extras: str = ""  # separated by commas


# `module:distribution==version`. One name stands for both if they are equal.
_ENTRIES = """
    absl:absl-py==2.5.1 accelerate==1.15.0 acme==5.9.0 adal==1.2.7 addict==2.4.0 adlfs==2026.8.0
    aenum==3.1.17 ahocorasick:pyahocorasick==2.3.1 aioboto3==15.5.0 aiobotocore==3.10.0 aiocache==0.12.3
    aiodns==4.0.4 aiofile==3.12.3 aiofiles==25.1.0 aiohappyeyeballs==2.7.1 aiohttp==3.14.5
    aiohttp_cors:aiohttp-cors==0.8.1 aiohttp_retry:aiohttp-retry==2.9.1 aioitertools==0.13.0
    aiokafka==0.14.0 aiolimiter==1.3.0 aiomultiprocess==0.9.1 aiomysql==0.3.2 aiormq==7.2.4
    aiosignal==1.4.0 aiosmtplib==5.1.3 aiosqlite==0.22.1 airbyte_api:airbyte-api==1.0.1
    albumentations==2.0.8 alembic==1.20.1 aliyun_python_sdk_core:aliyun-python-sdk-core==2.16.1
    altair==6.3.0 altgraph==0.17.5 amqp==5.4.2 aniso8601==10.0.1 annotated_doc:annotated-doc==0.0.6
    annotated_types:annotated-types==0.8.0 anthropic==2.10.0 antlr4:antlr4-python3-runtime==4.13.2
    anyio==4.16.0 anytree==2.13.0 apache_beam:apache-beam==2.77.0 apispec==6.10.1 appdirs==1.4.4
    applicationinsights==0.11.10 appnope==1.0.0 apprise==2.2.0 apscheduler:APScheduler==3.11.3
    argcomplete==3.7.2 argon2:argon2-cffi==25.1.0 argparse_addons:argparse-addons==0.12.0 arrow==1.4.0
    arxiv==4.0.2 asana==5.4.0 asgi_lifespan:asgi-lifespan==2.1.0 asgiref==3.13.0 asn1crypto==1.5.1
    asteval==1.0.10 astroid==4.3.4 astropy==8.0.2 asttokens==3.0.2 astunparse==1.6.3
    async_lru:async-lru==2.4.0 async_property:async-property==0.2.2 asyncer==0.0.18 asyncpg==0.32.0
    asyncssh==2.24.1 atlassian:atlassian-python-api==5.0.5 attr:attrs==26.1.0 attrs==26.1.0
    audioread==3.1.0 auth0:auth0-python==6.8.0 authlib==1.9.6 autobahn==26.10.2 automat==25.4.16
    av==19.0.2 avro==1.12.2 avro_python3:avro-python3==1.10.2
    aws_lambda_powertools:aws-lambda-powertools==3.37.0 aws_requests_auth:aws-requests-auth==0.4.3
    aws_xray_sdk:aws-xray-sdk==2.15.0 awscrt==0.38.0 awswrangler==3.17.1 axiom_py:axiom-py==0.15.0
    azure.cosmos:azure-cosmos==4.17.1 azure.eventhub:azure-eventhub==5.15.1
    azure.functions:azure-functions==2.3.0 azure.identity:azure-identity==1.27.0
    azure.keyvault.secrets:azure-keyvault-secrets==4.12.0 azure.servicebus:azure-servicebus==7.15.0
    azure.storage.blob:azure-storage-blob==12.31.1 azure.storage.queue:azure-storage-queue==12.18.1
    babel==2.18.0 backoff==2.2.1 backrefs==8.3 base58==2.1.1 bashlex==0.18 bcrypt==5.0.0
    beartype==0.23.1 bedrock_agentcore:bedrock-agentcore==1.25.0 bidi:python-bidi==0.6.12 bidict==0.24.1
    billiard==4.3.2 binaryornot==0.6.0 Bio:biopython==1.88 bitarray==3.12.3 bitsandbytes==0.50.2
    bitstring==5.0.0 bitstruct==8.24.0 blake3==1.0.11 bleach==6.4.0 blessed==1.52.0 blinker==1.9.0
    blobfile==3.3.0 bokeh==3.10.1 boltons==26.2.0 boostedblob==1.1.0 boto3==1.44.5 botocore==1.44.5
    bottle==0.13.4 bottleneck==1.6.0 box:python-box==7.4.1 bracex==3.2.2
    browser_use:browser-use==0.13.14 bs4:beautifulsoup4==4.15.0 bytecode==0.19.1 c7n_org:c7n-org==0.6.52
    cachecontrol==0.14.4 cached_property:cached-property==2.0.1 cachelib==0.17.0 cachetools==8.0.0
    cadwyn==8.2.0 caio==0.12.10 cairocffi==1.7.1 cairosvg==2.9.1 can:python-can==4.6.1
    cassandra:cassandra-driver==3.30.1 catalogue==2.0.10 catboost==1.2.10 cattr:cattrs==26.2.1
    cattrs==26.2.1 cbor2==6.2.1 celery==5.7.0 cffi==2.1.1 chardet==7.7.0
    charset_normalizer:charset-normalizer==3.5.2 chevron==0.14.0 choreographer==1.4.0 chromadb==1.5.9
    circuitbreaker==2.1.3 ciso8601==2.4.1 ckzg==2.1.8 cleo==2.1.0 click==8.5.1
    click_default_group:click-default-group==1.2.4 click_didyoumean:click-didyoumean==0.3.1
    click_option_group:click-option-group==0.5.9 click_plugins:click-plugins==1.1.1.2
    click_repl:click-repl==0.4.1 clickclick==20.10.2 clickhouse_connect:clickhouse-connect==1.12.0
    clickhouse_driver:clickhouse-driver==0.2.11 cligj==0.7.2 cloudevents==2.2.0 cloudflare==5.9.0
    cloudpathlib==0.26.0 cloudpickle==3.1.2 cmdstanpy==1.3.2 codeowners==0.9.0 cohere==7.3.1
    colorama==0.4.6 colorclass==2.2.2 coloredlogs==15.0.1 colorful==0.5.8 colorlog==6.12.0
    commonmark==0.9.2 compressed_tensors:compressed-tensors==0.20.0 configargparse==1.9.0
    configobj==5.0.9 configupdater==4.1.1 confluent_kafka:confluent-kafka==2.16.1 connexion==3.3.0
    contourpy==1.4.0 convertdate==2.5.1 cookiecutter==2.7.1 coolname==5.0.0
    corsheaders:django-cors-headers==4.9.0 courlan==1.4.0 cpuinfo:py-cpuinfo==9.0.0 cramjam==2.14.0
    crashtest==0.4.1 crcmod==1.7 crewai==1.15.30 crewai_tools:crewai-tools==1.15.30
    cron_descriptor:cron-descriptor==2.2.1 croniter==7.0.0 cronsim==2.8 Crypto:pycryptodome==4.4.0
    Cryptodome:pycryptodomex==3.24.2 cryptography==50.0.2 cssselect==1.6.0 cssselect2==0.10.1
    cssutils==2.15.0 ctranslate2==4.8.5 curl_cffi:curl-cffi==0.17.0 curlify==3.0.0 cycler==0.12.1
    cyclopts==5.4.0 cymem==2.0.16 cytoolz==1.2.0 dacite==1.9.2 daemon:python-daemon==3.1.2 daff==1.4.2
    dagster==1.13.28 dash==4.4.1 dask==2026.8.0 dask_expr:dask-expr==2.0.0
    databricks_cli:databricks-cli==0.18.0 dataclasses_json:dataclasses-json==0.6.7 datadog==0.56.0
    datadog_api_client:datadog-api-client==2.62.0 datasketch==2.0.0 dateparser==1.5.0
    dateutil:python-dateutil==4.0.0 db_dtypes:db-dtypes==1.9.0 ddgs==9.16.1 ddsketch==3.0.1
    ddtrace==4.16.0 decorator==5.3.1 decouple:python-decouple==3.8 deepagents==0.7.32 deepdiff==9.1.0
    deepmerge==4.0.0 defusedxml==0.7.1 deltalake==1.6.6 dep_logic:dep-logic==0.7.2
    dependency_injector:dependency-injector==4.49.1 deprecated==3.0.1 deprecation==2.1.0
    diagrams==0.25.1 dictdiffer==0.10.0 diffusers==0.42.1 dill==0.4.1 dirhash==0.5.0 dirtyjson==1.0.8
    discord:discord.py==2.7.1 diskcache==5.6.3 distlib==0.4.4 distro==1.9.0
    dj_database_url:dj-database-url==3.1.2 django:Django==6.1.3
    django_celery_beat:django-celery-beat==2.9.0 django_filters:django-filter==26.2
    django_redis:django-redis==7.0.0 dns:dnspython==2.9.2 docker==7.2.0
    dockerfile_parse:dockerfile-parse==2.0.1 docling==2.143.0 docopt==0.6.2
    docstring_parser:docstring-parser==0.18.0 docutils==0.23 docx:python-docx==1.2.0 docx2txt==0.9
    dotenv:python-dotenv==1.2.4 dpath==2.2.0 drf_spectacular:drf-spectacular==0.30.0 dspy==3.4.1
    duckdb==2.0.0 dulwich==1.2.21 dunamai==1.26.5 durationpy==0.11 dynaconf==3.3.5 ecdsa==0.19.2
    edge_tts:edge-tts==7.3.1 editorconfig==0.17.1 einops==0.8.2
    elastic_transport:elastic-transport==9.4.2 elasticsearch==9.5.1
    elasticsearch_dsl:elasticsearch-dsl==8.18.0 elementpath==5.1.4 elevenlabs==2.78.0
    elftools:pyelftools==0.33 email_validator:email-validator==2.4.0 emoji==2.16.0
    engineio:python-engineio==4.15.1 envier==0.6.1 et_xmlfile:et-xmlfile==2.0.0 eth_abi:eth-abi==6.0.0
    eth_account:eth-account==0.14.0 eth_hash:eth-hash==0.8.0 eth_keyfile:eth-keyfile==0.10.0
    eth_keys:eth-keys==0.8.0 eth_rlp:eth-rlp==3.0.0 eth_typing:eth-typing==6.0.0
    eth_utils:eth-utils==6.0.0 etils==1.15.0 eval_type_backport:eval-type-backport==0.4.0
    eventlet==0.41.3 exa_py:exa-py==2.27.0 executing==2.3.0 expiringdict==1.2.2
    facebook_business:facebook-business==26.0.3 fake_useragent:fake-useragent==2.2.0
    farama_notifications:farama-notifications==0.0.6 fastapi==0.163.2 fastapi_cli:fastapi-cli==0.0.34
    fastapi_cloud_cli:fastapi-cloud-cli==0.28.0 fastapi_mcp:fastapi-mcp==0.4.0 fastar==0.12.0
    fastavro==1.13.1 fastcore==2.2.38 fastembed==0.9.1 fasteners==0.20
    faster_whisper:faster-whisper==1.2.1 fastf1==3.9.0 fastjsonschema==2.22.3 fastmcp==4.1.6
    fastparquet==2026.9.0 fastuuid==0.14.0 feedparser==6.0.14 filelock==4.2.11 filetype==1.2.0
    findpython==0.9.0 fiona==1.10.1 fire==0.7.1 firebase_admin:firebase-admin==7.7.0 flask:Flask==3.1.3
    flask_appbuilder:flask-appbuilder==5.3.0 flask_babel:flask-babel==4.0.0
    flask_caching:flask-caching==2.5.1 flask_cors:Flask-Cors==6.0.5
    flask_jwt_extended:flask-jwt-extended==4.7.4 flask_limiter:flask-limiter==4.1.1
    flask_login:Flask-Login==0.6.3 flask_migrate:Flask-Migrate==4.1.0 flask_session:flask-session==0.8.0
    flask_sqlalchemy:Flask-SQLAlchemy==3.1.1 flask_wtf:Flask-WTF==1.3.0 flax==0.12.12 flexcache==0.3
    flexparser==0.4 flower==2.2.0 fontTools:fonttools==4.68.0 fqdn==1.6.0
    frontmatter:python-frontmatter==1.3.0 frozendict==2.5.1 frozenlist==1.8.0 fsspec==2026.9.0
    ftfy==6.3.1 functions_framework:functions-framework==3.10.2 funcy==2.1 fuzzywuzzy==0.18.0
    gast==0.7.0 gcsfs==2026.10.1 genai_prices:genai-prices==0.2.3 gensim==4.4.0 genson==1.4.0
    geographiclib==2.1 geoip2==5.3.0 geomet==1.1.0 geopandas==1.2.0 geopy==2.5.0 gepa==0.1.4
    gevent==26.9.0 gguf==0.19.0 ghapi==2.1.4 ghp_import:ghp-import==2.1.0 git:GitPython==3.2.1
    gitdb==4.0.12 github:PyGithub==2.10.0 gitlab:python-gitlab==8.6.0 giturlparse==0.16.0 glom==25.12.0
    google.auth:google-auth==2.62.2 google.cloud.bigquery:google-cloud-bigquery==3.47.0
    google.cloud.bigtable:google-cloud-bigtable==2.50.2
    google.cloud.datastore:google-cloud-datastore==2.27.0
    google.cloud.firestore:google-cloud-firestore==2.34.1 google.cloud.kms:google-cloud-kms==3.18.0
    google.cloud.logging:google-cloud-logging==3.17.0 google.cloud.pubsub:google-cloud-pubsub==2.44.0
    google.cloud.pubsub_v1:google-cloud-pubsub==2.44.0
    google.cloud.secretmanager:google-cloud-secret-manager==2.32.0
    google.cloud.spanner:google-cloud-spanner==3.71.0 google.cloud.speech:google-cloud-speech==2.41.0
    google.cloud.storage:google-cloud-storage==3.17.1 google.cloud.tasks_v2:google-cloud-tasks==2.26.0
    google.cloud.translate:google-cloud-translate==3.28.0
    google.cloud.vision:google-cloud-vision==3.16.0 google.genai:google-genai==3.3.0
    google.generativeai:google-generativeai==0.8.6 google.oauth2:google-auth==2.62.2
    google.protobuf:protobuf==7.36.2 google_auth_httplib2:google-auth-httplib2==0.4.4
    google_auth_oauthlib:google-auth-oauthlib==1.5.0 google_crc32c:google-crc32c==1.9.0
    googleapiclient:google-api-python-client==2.202.0 gql==4.4.0 gradio==6.31.0
    gradio_client:gradio-client==2.7.2 graphene==3.4.3 graphql_relay:graphql-relay==3.2.0 graphviz==0.21
    great_expectations:great-expectations==1.24.1 greenback==1.3.0 greenlet==3.5.6 griffe==2.4.1
    groq==1.7.0 grpc:grpcio==1.85.1 grpc_health:grpcio-health-checking==1.85.1
    grpc_interceptor:grpc-interceptor==0.15.4 grpc_reflection:grpcio-reflection==1.85.1
    grpc_status:grpcio-status==1.85.1 grpclib==0.4.9 gspread==6.2.1 gunicorn==27.0.1 gymnasium==1.4.0
    h11==0.16.0 h2==4.4.1 h3==4.5.0 h5py==3.16.0 hcl:pyhcl==0.4.5 hdfs==2.7.3 hexbytes==2.0.0
    hf_transfer:hf-transfer==0.1.9 hf_xet:hf-xet==1.8.0 hiredis==3.5.0 holidays==0.108 hpack==4.2.0
    html2text==2025.4.15 html5lib==1.1 htmldate==1.11.0 httpcore==1.0.9 httplib2==0.32.1
    httptools==0.9.0 httpx==0.28.1 httpx_sse:httpx-sse==0.4.3 huey==3.5.4
    huggingface_hub:huggingface-hub==2.4.0 humanfriendly==10.0 humanize==4.17.0 humps:pyhumps==3.8.0
    hvac==2.4.0 hydra:hydra-core==1.3.8 hypercorn==0.18.0 hyperframe==6.1.0 hyperlink==21.0.0
    ibm_cloud_sdk_core:ibm-cloud-sdk-core==3.28.0 icalendar==7.3.0 icdiff==2.0.10 idna==3.20
    ifaddr==0.2.0 ijson==3.6.0 imageio==2.38.1 imageio_ffmpeg:imageio-ffmpeg==0.8.1 imagesize==2.0.1
    imblearn:imbalanced-learn==0.14.2 immutabledict==4.3.1 impala:impyla==0.24.0
    importlib_metadata:importlib-metadata==10.2.0 incremental==24.11.0 inflate64==1.0.4 inflect==7.6.0
    inflection==0.5.1 influxdb_client:influxdb-client==1.50.0 inotify==0.2.12 inputimeout==1.0.4
    InquirerPy:inquirerpy==0.3.4 instructor==1.17.0 interegular==0.3.3 intervaltree==3.2.1 invoke==3.0.3
    ipywidgets==8.1.9 iso8601==2.1.0 isodate==0.7.2 isoduration==20.11.0 itsdangerous==2.2.0
    javaproperties==0.8.2 jax==0.12.0.1 jaxlib==0.12.0.1 jaxtyping==0.3.11 jaydebeapi==1.2.3
    jedi==0.20.1 jeepney==0.9.0 jellyfish==1.3.0 jenkins:python-jenkins==1.8.3 jieba==0.42.1
    jinja2:Jinja2==3.1.6 jinja2_humanize_extension:jinja2-humanize-extension==0.4.0 jira==3.10.5
    jiter==0.19.0 jmespath==1.1.0 joblib==1.6.0 jose:python-jose==3.5.0 joserfc==1.8.0 jq==1.13.0
    jsbeautifier==2.0.3 jsii==1.142.0 json5==0.17.3 json_merge_patch:json-merge-patch==0.3.0
    json_repair:json-repair==0.64.4 jsonconversion==2.0.0 jsondiff==2.2.1 jsonlines==4.0.0
    jsonpatch==1.47 jsonpath_ng:jsonpath-ng==1.16.0 jsonpickle==4.1.4 jsonpointer==3.12 jsonref==1.1.0
    jsonschema==4.26.0 jsonschema_path:jsonschema-path==0.5.0
    jsonschema_specifications:jsonschema-specifications==2025.9.1 justext==3.0.2 jwcrypto==1.6.1
    jwt:PyJWT==2.15.1 kafka:kafka-python==3.0.12 kaitaistruct==0.11 kaleido==1.5.0 kazoo==2.11.0
    keras==3.15.1 keycloak:python-keycloak==7.1.1 keyring==25.7.0 kiwisolver==1.5.1 knack==0.14.0
    kombu==5.7.0 korean_lunar_calendar:korean-lunar-calendar==0.4.0 kubernetes==37.0.2
    kubernetes_asyncio:kubernetes-asyncio==36.1.0 lancedb==0.40.0 langchain==1.5.0
    langchain_anthropic:langchain-anthropic==1.7.10 langchain_aws:langchain-aws==1.9.1
    langchain_classic:langchain-classic==1.0.8 langchain_community:langchain-community==0.4.2
    langchain_core:langchain-core==1.8.1 langchain_google_community:langchain-google-community==5.1.1
    langchain_google_genai:langchain-google-genai==4.4.2
    langchain_google_vertexai:langchain-google-vertexai==3.2.5
    langchain_mcp_adapters:langchain-mcp-adapters==0.3.2 langchain_openai:langchain-openai==1.7.4
    langchain_text_splitters:langchain-text-splitters==1.1.3 langcodes==3.5.1 langdetect==1.0.9
    langfuse==5.0.4 langgraph==1.2.22 langsmith==0.14.17 lark==1.3.1
    latex2sympy2_extended:latex2sympy2-extended==1.11.0 lazy_loader:lazy-loader==0.6
    lazy_object_proxy:lazy-object-proxy==1.13.0 ldap3==2.9.1 ldclient:launchdarkly-server-sdk==9.18.4
    leather==0.4.1 Levenshtein:levenshtein==0.27.5 libcst==1.9.0 librosa==1.0.0 librt==0.16.0
    libtmux==0.62.0 license_expression:license-expression==30.4.4 lightgbm==4.7.0
    lightning_utilities:lightning-utilities==0.15.3 linebot:line-bot-sdk==3.27.0
    llama_cloud:llama-cloud==2.19.0 llama_cloud_services:llama-cloud-services==0.6.94
    llama_parse:llama-parse==0.6.94 llguidance==1.9.1 llvmlite==0.50.0 lmnr==0.8.2 locket==1.0.0
    lockfile==0.12.2 locust==2.47.0 logbook==1.10.1 logfire==5.4.0 logfire_api:logfire-api==5.6.0
    loguru==0.7.3 looker_sdk:looker-sdk==26.22.0 lupa==2.8 lxml==6.1.3 lz4==4.4.5
    magic:python-magic==0.4.27 magicattr==0.1.7 magika==1.0.3 makefun==1.16.0 mako:Mako==1.4.3
    mammoth==1.13.0 mangum==0.22.0 markdown:Markdown==3.11.3 markdown2==2.5.5
    markdown_it:markdown-it-py==4.3.0 markdownify==1.2.3 markitdown==0.1.9 marko==2.2.4
    markupsafe:MarkupSafe==3.0.4 marshmallow==4.4.0 marshmallow_dataclass:marshmallow-dataclass==8.7.1
    marshmallow_enum:marshmallow-enum==1.5.1 marshmallow_oneofschema:marshmallow-oneofschema==3.2.0
    marshmallow_sqlalchemy:marshmallow-sqlalchemy==1.6.0 mashumaro==3.23 math_verify:math-verify==0.9.0
    matplotlib==3.11.2 matplotlib_inline:matplotlib-inline==0.2.2 maxminddb==3.2.0 mcp==2.3.0
    mdit_py_plugins:mdit-py-plugins==0.7.0 mdurl==0.1.2 mergedeep==1.3.4 methodtools==0.4.7
    minio==7.2.20 mistral_common:mistral-common==1.13.1 mistune==3.4.0 mixpanel==5.4.1
    ml_dtypes:ml-dtypes==0.6.0 modal==1.6.4 model_utils:django-model-utils==5.0.0
    more_itertools:more-itertools==11.2.1 motor==3.7.1 moviepy==2.2.1 mpmath==1.4.1 msal==1.39.0
    msal_extensions:msal-extensions==1.3.1 msgpack==1.2.4 msgspec==0.22.0 msrest==0.7.1 multidict==7.2.1
    multipledispatch==1.0.0 multiprocess==0.70.19 multitasking==0.0.13 multivolumefile==0.2.3
    murmurhash==1.0.16 mutagen==1.48.1 MySQLdb:mysqlclient==2.3.1 nacl:pynacl==1.6.2 namex==0.1.0
    nanoid==2.0.0 narwhals==2.28.0 nats:nats-py==2.16.0 natsort==8.4.0 nbclient==0.11.0
    nbconvert==7.17.2 nbformat==5.11.1 neo4j==6.4.1 nest_asyncio:nest-asyncio==1.6.0 netaddr==1.3.0
    networkx==3.7 nh3==0.3.7 nltk==3.10.4 numba==0.68.1 numcodecs==0.17.1 numexpr==2.14.2 numpy==2.5.5
    numpy_financial:numpy-financial==1.1.0 oauth2client==4.1.3 oauthlib==4.0.1 obstore==0.12.1
    oci==2.189.0 office365:office365-rest-python-client==3.3.0 olefile==0.47 ollama==0.6.3
    omegaconf==2.4.0 onelogin:python3-saml==1.16.0 onnx==1.23.2 onnxscript==0.7.2 openai==3.51.0
    openai_harmony:openai-harmony==0.0.8 openapi_core:openapi-core==0.23.1
    openapi_pydantic:openapi-pydantic==0.6.0 openapi_schema_validator:openapi-schema-validator==0.9.0
    openapi_spec_validator:openapi-spec-validator==0.9.0 openlineage_sql:openlineage-sql==1.54.0
    openpyxl==3.1.5 opensearchpy:opensearch-py==3.2.0 OpenSSL:pyOpenSSL==26.4.0
    opentelemetry.sdk:opentelemetry-sdk==1.45.2 opsgenie_sdk:opsgenie-sdk==2.1.5
    opt_einsum:opt-einsum==3.4.0 optree==0.20.0 optuna==5.0.0 oracledb==26.1.0
    ordered_set:ordered-set==4.1.0 orderly_set:orderly-set==5.5.0 orjson==3.13.0 ormsgpack==1.13.1
    oscrypto==1.3.0 oss2==2.19.1 outlines_core:outlines-core==0.2.14 overrides==7.7.0 packaging==26.3
    pagerduty==7.2.0 paginate==0.5.7 paho:paho-mqtt==2.2.0 pamqp==4.0.1 pandas==3.1.1
    pandas_gbq:pandas-gbq==0.35.3 pandera==0.35.0 pandocfilters==1.5.1 papermill==2.7.0
    parameterized==0.9.0 paramiko==5.1.0 parsedatetime==2.6 parsimonious==0.11.0 parso==0.8.7
    partd==1.4.2 passlib==1.7.4 pastel==0.2.1 pathable==0.6.0 pathos==0.3.5 pathspec==1.1.1
    pathvalidate==3.3.1 patsy==1.0.3 pdf2image==1.17.0 pdfminer:pdfminer.six==20260107
    pdfplumber==0.11.10 peewee==4.5.3 pefile==2024.8.26 peft==0.21.2 pendulum==3.3.0 pexpect==4.9.0
    pfzy==0.3.4 pg8000==1.31.6 pgpy==0.6.0 pgvector==0.5.1 pi_heif:pi-heif==1.4.0 pickleshare==0.7.5
    pika==1.4.4 pikepdf==10.17.0 PIL:Pillow==13.0.0 pillow_heif:pillow-heif==1.8.1 pinotdb==9.2.2
    pint==0.26.2 pkgconfig==1.6.0 pkginfo==2.0 platformdirs==4.14.5 playwright==1.65.2 plotly==7.1.0
    plumbum==2.0.2 ply==3.11 png:pypng==0.20220715.0 polars==2.1.0 polib==1.2.0 pooch==1.9.0
    port_for:port-for==1.1.1 portalocker==4.4.2 postgrest==2.34.1 posthog==7.91.1 pox==0.3.7 ppft==1.7.8
    pprintpp==0.4.0 pptx:python-pptx==1.0.2 prefect==3.9.1 prefect_aws:prefect-aws==0.7.12
    premailer==3.10.0 preshed==3.0.15 prettytable==3.18.0 prison==0.2.1 probableparsing==0.0.1
    proglog==0.1.12 prometheus_client:prometheus-client==0.26.0
    prometheus_fastapi_instrumentator:prometheus-fastapi-instrumentator==8.1.0
    prompt_toolkit:prompt-toolkit==3.0.53 propcache==0.5.4 prophet==1.5.0 protego==0.7.0
    protobuf3_to_dict:protobuf3-to-dict==0.1.5 psutil==7.2.2 psycopg==3.3.9
    psycopg_binary:psycopg-binary==3.3.9 psycopg_pool:psycopg-pool==3.3.3 ptyprocess==0.7.0
    publicsuffix2==2.20191221 pulp==4.2.0 pulumi==3.272.0 pure_eval:pure-eval==0.2.4 puremagic==2.2.0
    py4j==0.10.9.9 py7zr==1.1.4 py_serializable:py-serializable==2.1.0 pyaml==26.7.0 pyarrow==26.0.1
    pyarrow_hotfix:pyarrow-hotfix==0.7 pyasn1==0.6.5 pyasn1_modules:pyasn1-modules==0.4.2
    pyathena==4.2.1 pybase64==1.5.1 pybreaker==1.4.1 pycares==5.2.1 pyclipper==1.4.0
    pycomposefile==0.0.34 pycountry==26.2.16 pycparser==3.12 pydantic==2.14.3
    pydantic_core:pydantic-core==2.50.4 pydantic_evals:pydantic-evals==2.62.0
    pydantic_extra_types:pydantic-extra-types==2.11.1 pydantic_graph:pydantic-graph==2.68.0
    pydantic_settings:pydantic-settings==2.16.3 pydash==8.1.0
    pydata_google_auth:pydata-google-auth==1.9.1 pydeck==0.9.3 pydeequ==1.7.0 pydot==4.0.1 pydub==0.25.1
    pydyf==0.13.0 pyee==16.0.1 pygit2==1.21.0 pygments:Pygments==2.21.0 pygtrie==2.6.2 pyhanko==0.38.0
    pyhanko_certvalidator:pyhanko-certvalidator==0.33.0 pyhive==0.7.0 pyhocon==0.3.63 pyiceberg==0.12.0
    pyiceberg_core:pyiceberg-core==0.11.0 pyinotify==0.9.6 pylatexenc==2.11
    pymdownx:pymdown-extensions==13.1 pymongo==4.20.0 pympler==1.1 pymsgbox==2.0.1 pymssql==2.4.6
    pymsteams==0.2.5 pymupdf4llm==2.0 pymysql:PyMySQL==1.2.4 pynndescent==0.7.0
    pynvml:nvidia-ml-py==13.615.71 pyodbc==5.5.0 pyogrio==0.13.0 pyotp==2.12.0 pyparsing==3.3.3
    pypdf==7.1.0 pypdfium2==5.15.2 pyperclip==1.11.0 pyphen==0.18.1 pypika==0.51.1 pyppeteer==2.0.0
    pyppmd==1.3.1 pyproj==3.8.0 pyrate_limiter:pyrate-limiter==4.5.1 pyreadline3==3.5.6 pyrfc3339==2.1.1
    pyroaring==1.2.0 pyrsistent==0.20.0 pysftp==0.2.9 PySide2==5.15.2.1 pytesseract==0.3.13
    python_http_client:python-http-client==3.3.7 python_on_whales:python-on-whales==0.81.0
    python_socks:python-socks==3.2.1 python_utils:python-utils==4.1.4
    pythonjsonlogger:python-json-logger==4.2.0 pytimeparse==1.1.10 pytokens==0.4.1
    pytorch_lightning:pytorch-lightning==2.6.6 pytz==2026.6 pytzdata==2020.1 pywt:PyWavelets==1.10.0
    pyxlsb==1.0.10 pyzipper==0.4.0 pyzstd==0.20.0 qdrant_client:qdrant-client==1.20.0 qrcode==8.2
    querystring_parser:querystring-parser==1.2.4 questionary==2.1.1 rank_bm25:rank-bm25==0.2.2
    rapidfuzz==3.14.6 ratelimit==2.2.1 ray==2.60.0 rdflib==7.6.0 reactivex==6.1.0 readchar==4.2.2
    redis==8.1.0 redshift_connector:redshift-connector==2.2.0 referencing==0.37.0 regex==2026.11.15
    reportlab==5.1.0 requests==2.34.2 requests_aws4auth:requests-aws4auth==1.4.0
    requests_cache:requests-cache==1.3.3 requests_file:requests-file==3.0.1
    requests_kerberos:requests-kerberos==0.15.0 requests_oauthlib:requests-oauthlib==2.0.0
    requests_toolbelt:requests-toolbelt==1.0.0 resend==2.51.0 resolvelib==1.2.1
    rest_framework:djangorestframework==3.18.3
    rest_framework_simplejwt:djangorestframework-simplejwt==5.5.1 retrying==1.4.2
    rfc3339_validator:rfc3339-validator==0.1.4 rfc3986==2.0.0 rfc3986_validator:rfc3986-validator==0.1.1
    rfc3987_syntax:rfc3987-syntax==1.1.0 rich==15.0.0 rich_argparse:rich-argparse==1.8.0
    rich_click:rich-click==1.9.9 rich_rst:rich-rst==2.2.0 rich_toolkit:rich-toolkit==0.20.6 rlp==5.0.0
    rpds:rpds-py==2026.9.1 rq==2.12.0 rsa==4.9.1 rtree==1.4.1 rustworkx==0.18.1 s3fs==2026.9.0
    s3transfer==0.19.3 safehttpx==0.2.0 safetensors==0.8.0 scantree==0.0.4 scapy==2.8.0 schedule==1.2.2
    scipy==1.18.1 scp==0.16.2 scramp==1.5.0 scrapy:Scrapy==2.19.0 screeninfo==0.8.1 seaborn==0.13.2
    secretstorage==3.5.0 selectolax==1.0.2 selenium==4.52.0 semantic_version:semantic-version==2.10.0
    semver==3.1.1 send2trash==2.2.0 sendgrid==6.12.5 sentence_transformers:sentence-transformers==6.2.0
    sentencepiece==0.2.3 sentry_sdk:sentry-sdk==2.75.0 serial:pyserial==3.5
    service_identity:service-identity==26.1.0 setproctitle==1.3.8 sgmllib3k==1.0.0 sh==2.4.0
    shap==0.54.1 shapefile:pyshp==3.1.6 shapely==2.2.0 shellingham==1.5.4 shortuuid==1.0.13
    simple_parsing:simple-parsing==0.1.9 simple_salesforce:simple-salesforce==1.12.10
    simple_websocket:simple-websocket==1.1.0 simpleeval==1.0.8 simplejson==4.3.0
    singer_sdk:singer-sdk==0.54.9 six==1.17.0 skimage:scikit-image==0.26.0 sklearn:scikit-learn==1.9.1
    skops==0.16.0 slack_bolt:slack-bolt==1.30.0 slack_sdk:slack-sdk==3.47.0 slowapi==0.1.10
    slugify:python-slugify==9.1.3 smart_open:smart-open==9.0.2 smbclient:smbprotocol==1.17.0
    smbprotocol==1.17.0 snappy:python-snappy==0.7.3 sniffio==1.3.1 snowballstemmer==3.1.1
    snowplow_tracker:snowplow-tracker==1.1.0 social_core:social-auth-core==7.0.0
    socketio:python-socketio==5.18.1 socks:PySocks==1.7.1 socksio==1.0.0 sortedcontainers==2.4.0
    sounddevice==0.5.6 soundfile==0.14.0 soupsieve==4.1.1 soxr==1.1.0 spacy==3.8.18
    spacy_legacy:spacy-legacy==3.0.12 spacy_loggers:spacy-loggers==1.0.5 sparklines==1.0.0
    speech_recognition:speechrecognition==3.17.0 spnego:pyspnego==0.12.4
    sql_metadata:sql-metadata==3.0.1 sqlalchemy:SQLAlchemy==2.1.9
    sqlalchemy_bigquery:sqlalchemy-bigquery==1.17.3 sqlalchemy_jsonfield:sqlalchemy-jsonfield==1.0.3
    sqlalchemy_redshift:sqlalchemy-redshift==1.0.0 sqlalchemy_utils:sqlalchemy-utils==0.43.0
    sqlglot==30.30.0 sqlmodel==0.0.50 sqlparams==6.2.0 sqlparse==0.6.1 srsly==2.5.6
    sse_starlette:sse-starlette==3.7.0 sshtunnel==0.5.1 stack_data:stack-data==0.6.3
    starkbank_ecdsa:starkbank-ecdsa==2.3.1 starlette==1.10.0 statsd==4.0.1 statsmodels==0.15.0
    stevedore==5.10.0 storage3==2.34.1 storages:django-storages==1.14.6
    strawberry:strawberry-graphql==0.341.2 streamlit==1.67.0 strictyaml==1.7.3 stringcase==1.2.0
    stringzilla==5.3.2 stripe==16.1.0 striprtf==0.0.35 structlog==26.1.0 supabase==2.34.1
    supabase_auth:supabase-auth==2.34.1 supabase_functions:supabase-functions==2.34.1 svcs==26.2.0
    svix==2.9.1 swifter==1.4.0 sympy==1.14.0 synchronicity==0.12.7 tableauserverclient==0.42
    tabulate==0.10.0 tavily:tavily-python==0.8.5 tblib==3.2.2 telegram:python-telegram-bot==22.8
    temporalio==1.35.0 tenacity==9.2.1 tensorboard_data_server:tensorboard-data-server==0.7.2
    tensorboardX:tensorboardx==2.6.5 tensorflow==2.21.0
    tensorflow_estimator:tensorflow-estimator==2.15.0 tensorstore==0.1.86 teradatasql==20.0.0.72
    termcolor==3.3.0 terminado==0.18.1 terminaltables==3.1.10 text_unidecode:text-unidecode==1.3
    texttable==1.7.2 textual==8.2.8 thefuzz==0.22.1 thinc==9.1.1 threadpoolctl==3.8.0 thrift==0.25.0
    thrift_sasl:thrift-sasl==0.4.3 thriftpy2==0.7.1 tifffile==2026.11.8 tiktoken==0.14.0
    timezone_field:django-timezone-field==7.2.2 timezonefinder==9.2.0 timm==1.0.31 tinycss2==1.5.1
    tinyhtml5==2.1.0 tld==0.13.2 tldextract==5.4.0 tokenize_rt:tokenize-rt==6.2.0 tokenizers==0.23.3
    toml==0.10.2 tomli_w:tomli-w==1.2.0 tomlkit==0.15.2 toolz==1.2.0 toposort==1.10 torch==2.15.0
    torchaudio==2.11.0 torchmetrics==1.9.0 torchvision==0.29.2 tornado==6.6.1 tqdm==4.70.1
    trafilatura==2.3.1 traitlets==5.16.1 transformers==5.23.0 trimesh==5.2.0 trino==0.340.0 trio==0.35.0
    trio_websocket:trio-websocket==0.12.2 tritonclient==2.73.0 truststore==0.10.5 tweepy==4.17.0
    twilio==9.13.0 txaio==26.6.1 typedload==2.41 typeguard==4.6.0 typer==0.29.1
    typing_inspect:typing-inspect==0.9.0 typing_inspection:typing-inspection==0.4.5 tyro==1.0.16
    tzdata==2026.6 tzlocal==5.4.5 ua_parser:ua-parser==1.0.2 uamqp==1.6.11 ujson==6.1.0
    ultralytics==8.4.190 umap:umap-learn==0.5.12 unicodecsv==0.14.1 unidecode==1.4.0 unidiff==1.0.1
    unstructured==0.27.35 unstructured_client:unstructured-client==0.46.4
    upath:universal-pathlib==0.3.10 uri_template:uri-template==1.3.0 uritemplate==4.2.0 uritools==6.1.3
    url_normalize:url-normalize==3.1.0 urllib3==2.8.0 usaddress==0.5.16 usb:pyusb==1.3.1
    user_agents:user-agents==2.2.0 uuid6==2025.0.1 uuid_utils:uuid-utils==1.2.0 uvicorn==0.54.0
    uvicorn_worker:uvicorn-worker==0.4.0 uvloop==0.23.0 validators==0.36.0 vine==5.1.0 vllm==0.33.0
    voluptuous==0.16.0 w3lib==2.5.0 wadler_lindig:wadler-lindig==0.1.8 waitress==3.0.2 wand:Wand==0.7.2
    wandb==0.31.0 wasabi==1.1.3 watchdog==7.1.0 watchfiles==1.3.0 watchtower==3.4.0 wcmatch==12.0.1
    wcwidth==0.9.4 weasel==1.0.1 weasyprint==70.0 weaviate:weaviate-client==4.24.1 web3==8.0.0
    webauthn==3.0.1 webcolors==25.10.0 webdriver_manager:webdriver-manager==4.1.2 webencodings==0.6.1
    webob==1.8.11 websocket:websocket-client==1.9.2 websockets==17.4 werkzeug:Werkzeug==3.1.9
    whitenoise==6.12.0 widgetsnbextension==4.0.16 wikipedia_api:wikipedia-api==0.16.0
    winrm:pywinrm==0.5.0 wirerope==1.0.0 workos==10.6.0 wrapt==2.5.2 wsproto==1.3.2 wtforms==3.3.2
    xai_sdk:xai-sdk==1.21.0 xarray==2026.9.0 xgboost==3.4.1 xgrammar==0.2.8 xlrd==2.0.2
    xlsxwriter==3.3.1 xlwt==1.3.0 xmlschema==4.3.2 xmlsec==1.3.17 xmltodict==1.0.4 xxhash==4.1.0
    xyzservices==2026.9.1 yaml:PyYAML==6.0.3 yarl==1.25.1 ydb==3.33.2 yfinance==1.7.0
    youtube_transcript_api:youtube-transcript-api==1.2.5 yt_dlp:yt-dlp==2026.10.26 zarr==3.4.2
    zeep==4.3.3 zipp==4.1.2 zmq:pyzmq==27.3.0 zope.interface==8.7 zopfli==0.4.3 zstandard==0.25.0
    zstd==1.5.7.2
"""


def _read(entry: str) -> tuple[str, Distribution]:
    requirement, _, version = entry.partition("==")
    module, _, name = requirement.partition(":")
    return module, Distribution(name or module.replace("_", "-").replace(".", "-"), version)


# By module, such as `yaml` or `google.cloud.storage`.
DISTRIBUTIONS = dict(map(_read, (NAMES + _ENTRIES).split()))
