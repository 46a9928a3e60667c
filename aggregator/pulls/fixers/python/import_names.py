"""Common names of Python modules and their distributions, model-written and not compared with a registry.

They have no versions. The check proves that a distribution provides its module.
"""

# `module:distribution`. Without one, the distribution has the module's name, with hyphens for `_` and `.`.
NAMES = """
    a2wsgi aerich aio_pika aioconsole aiocron aiocsv aiodocker aioftp aiogram aiohttp_jinja2
    aiohttp_session aiohttp_socks aioimaplib aiojobs aiomcache aiomqtt aioodbc aiopg aioquic aioredis
    aiortc aiosmtpd aiostream airflow:apache-airflow algoliasearch alive_progress allauth:django-allauth
    alpha_vantage anndata annoy ansible_runner anymail:django-anymail apiflask apsw arango:python-arango
    argh ariadne arq arviz ase asgi_correlation_id astral async_timeout asyncclick asyncmy asyncstdlib
    asyncua atproto auditlog:django-auditlog autoslug:django-autoslug aws_cdk:aws-cdk-lib
    axes:django-axes azure.ai.ml azure.ai.textanalytics azure.appconfiguration azure.core
    azure.data.tables azure.eventgrid azure.keyvault.certificates azure.keyvault.keys azure.mgmt.compute
    azure.mgmt.network azure.mgmt.resource azure.mgmt.storage azure.monitor.opentelemetry
    azure.search.documents azure.storage.filedatalake:azure-storage-file-datalake
    azure.storage.fileshare:azure-storage-file-share backtrader barcode:python-barcode
    bayes_opt:bayesian-optimization beanie bentoml bert_score bertopic betterproto bibtexparser
    binance:python-binance blacksheep bleak blosc blosc2 boto botorch boxsdk braintree branca
    brotli:Brotli bson:pymongo bugsnag cacheops:django-cacheops cairo:pycairo caldav camelot:camelot-py
    cantools capnp:pycapnp capstone captum cartopy:Cartopy casbin category_encoders ccxt
    cerberus:Cerberus certifi cftime chainlit chalice channels channels_redis cheroot cherrypy:CherryPy
    chex ckeditor:django-ckeditor clearml cliff cloudinary cloudscraper cmd2 coincurve colander colorcet
    colored comet_ml concurrent_log_handler confuse connectorx constance:django-constance construct
    constructs coremltools couchbase couchdb:CouchDB coverage crc32c crispy_bootstrap4 crispy_bootstrap5
    crispy_forms:django-crispy-forms curio customtkinter cvxopt cvxpy cx_Oracle Cython daphne
    dash_bootstrap_components databricks.sdk databricks.sql:databricks-sql-connector datasets
    dbutils:DBUtils deap dearpygui debug_toolbar:django-debug-toolbar debugpy decord deep_translator
    deepface deepl deepspeed dicttoxml digitalocean:python-digitalocean discord_webhook dishka disnake
    distributed dj_rest_auth django_auth_ldap django_celery_results django_cleanup django_countries
    django_elasticsearch_dsl django_extensions django_fsm django_hosts django_htmx django_otp
    django_prometheus django_ratelimit django_recaptcha django_rq django_select2 django_structlog
    django_tables2 django_tenants djmoney:django-money djoser djstripe:dj-stripe dlib docx2pdf docxtpl
    dogpile.cache:dogpile.cache dotmap dpkt dramatiq drf_yasg dropbox duckduckgo_search dvc
    easy_thumbnails easydict easyocr ebooklib:EbookLib ecs_logging editdistance elasticapm:elastic-apm
    emcee environ:django-environ environs ephem equinox etcd3 evaluate evdev evidently exceptiongroup
    exchangelib exifread:ExifRead extract_msg eyed3:eyeD3 ezdxf fabric face_recognition
    factory:factory-boy fairscale faker:Faker fakeredis falcon fastai fastapi_cache:fastapi-cache2
    fastapi_limiter fastapi_mail fastapi_pagination fastapi_users fastapi_utils faststream fasttext feast
    feedgen fido2 filterpy findspark fitz:PyMuPDF flair flasgger flash_attn flask_admin flask_apscheduler
    flask_assets flask_bcrypt flask_bootstrap flask_compress flask_dance flask_debugtoolbar
    flask_httpauth flask_mail flask_marshmallow flask_moment flask_mongoengine flask_mysqldb
    flask_pagedown flask_principal flask_pymongo flask_redis flask_restful flask_restx flask_script
    flask_smorest flask_sock flask_socketio flask_swagger_ui flask_talisman flatbuffers flet folium
    formtools:django-formtools fpdf:fpdf2 freezegun func_timeout furl future fvcore
    geoalchemy2:GeoAlchemy2 geojson gi:PyGObject gidgethub gin:gin-config github3:github3.py glfw gmpy2
    gnupg:python-gnupg google.adk google.ads google.api_core google.cloud.aiplatform
    google.cloud.bigquery_storage google.cloud.compute_v1:google-cloud-compute google.cloud.documentai
    google.cloud.error_reporting google.cloud.monitoring_v3:google-cloud-monitoring google.cloud.ndb
    google.cloud.texttospeech googlemaps googletrans gpiozero GPUtil gpxpy gpytorch granian
    graphene_django graphql:graphql-core graypy gremlin_python:gremlinpython grequests gridfs:pymongo
    grpc_tools:grpcio-tools gspread_dataframe gssapi gtts:gTTS guardian:django-guardian gurobipy gym
    h5netcdf haiku:dm-haiku halo happybase hashids haversine hcl2:python-hcl2 hcloud hdbcli hdbscan
    hishel hjson hnswlib holoviews hubspot:hubspot-api-client hvplot hyperopt hypothesis
    ibis:ibis-framework ibm_db icecream icmplib ics ignite:pytorch-ignite igraph imagehash:ImageHash
    imagekit:django-imagekit imap_tools imapclient:IMAPClient img2pdf imgaug impacket
    import_export:django-import-export importlib_resources imutils influxdb injector inquirer insightface
    instaloader iopath ipfshttpclient ipware:django-ipware ipwhois ipykernel IPython:ipython itemadapter
    itemloaders janus jdatetime jiwer json_log_formatter jsonargparse jupyter_client jupyter_core
    jupyter_server kedro keras_tuner keybert kfp kivy:Kivy klein knox:django-rest-knox kopf kornia
    langchain_chroma langchain_cohere langchain_experimental langchain_groq langchain_huggingface
    langchain_mistralai langchain_ollama langchain_pinecone langchain_postgres langchain_qdrant langid
    langserve ldap:python-ldap libcloud:apache-libcloud libp2p lief lifelines lightning lime limits
    linkify_it:linkify-it-py litellm litestar llama_cpp:llama-cpp-python llama_index llama_index.core
    lmdb lmfit logzero lpips luigi lxml_html_clean m3u8 mailjet_rest mariadb mastodon:Mastodon.py
    mechanicalsoup:MechanicalSoup mechanize mediapipe meilisearch memcache:python-memcached
    memory_profiler mercantile meshio metaflow mido mimesis mistletoe mistralai mkdocs ml_collections
    mlflow mlxtend mmengine mmh3 mne mnemonic mock modeltranslation:django-modeltranslation moderngl
    modin monai mongoengine mozilla_django_oidc mpi4py mpl_toolkits:matplotlib mplfinance
    mptt:django-mptt msgraph:msgraph-sdk mss mujoco multiaddr multiformats multipart:python-multipart
    munch music21 mypy_extensions mysql.connector:mysql-connector-python nameparser napalm ncclient
    neomodel neptune netCDF4 netifaces netmiko newrelic newspaper:newspaper3k nextcord nibabel nicegui
    nio:matrix-nio nmap:python-nmap nornir notion_client ntplib num2words numpyro O365
    oauth2_provider:django-oauth-toolkit ocrmypdf odf:odfpy odmantic onnxruntime open3d
    open_clip:open-clip-torch OpenGL:PyOpenGL openstack:openstacksdk opentelemetry.exporter.otlp
    opentelemetry.instrumentation.django opentelemetry.instrumentation.fastapi
    opentelemetry.instrumentation.flask opentelemetry.instrumentation.httpx
    opentelemetry.instrumentation.requests opentelemetry.instrumentation.sqlalchemy
    opentelemetry.metrics:opentelemetry-api opentelemetry.trace:opentelemetry-api openvino optax optimum
    orbax.checkpoint ormar ortools osmnx outcome outlines paddleocr pandas_datareader panel parse parsel
    past:future pdfkit pdfrw pebble:Pebble petl pettingzoo phonenumber_field:django-phonenumber-field
    phonenumbers piexif pinecone ping3 pingouin pkg_resources:setuptools plaid:plaid-python
    playhouse:peewee plotnine pluggy plyer plyfile plyvel pmdarima polymorphic:django-polymorphic pony
    praw procrastinate progressbar:progressbar2 prometheus_flask_exporter proxmoxer
    psycopg2:psycopg2-binary pulsar:pulsar-client pusher pwdlib py2neo pyaes pyairtable
    pyannote.audio:pyannote.audio pyaudio:PyAudio pyautogui:PyAutoGUI pybullet pycocotools pycurl
    pydantic_ai pydicom pydrive2:PyDrive2 pyecharts pyexcel pyfcm pyfiglet pyftpdlib pygal pygame pyglet
    pygraphviz pygsheets pyinstrument pylab:matplotlib pylibmc pymatgen pymavlink pymc pymediainfo
    pymemcache pymilvus pymodbus pymupdf:PyMuPDF pynamodb pynetbox pynput pyod pyomo pypandoc PyPDF2
    pypinyin PyQt5 PyQt6 pyqtgraph pyquery pyramid pyreadstat pyrogram:Pyrogram pyroute2 pysam pyshark
    PySide6 pysnmp pysolr pyspark pystache pystray pytest python_multipart pyttsx3 pytube pytubefix
    pyudev pyvips pyvirtualdisplay:PyVirtualDisplay pyvis pyvisa:PyVISA pyvista pyVmomi:pyvmomi pywebpush
    pyzbar qtpy:QtPy quart quart_cors ragas rapidjson:python-rapidjson rarfile rasterio raven rawpy
    razorpay rdkit readability:readability-lxml redbeat:celery-redbeat reflex rembg replicate
    requests_futures requests_html requests_ntlm requests_unixsocket resampy responses
    rest_framework_api_key:djangorestframework-api-key rest_framework_nested:drf-nested-routers
    reversion:django-reversion rioxarray rollbar rouge_score rpyc rq_scheduler ruamel.yaml:ruamel.yaml
    sacrebleu sacred sacremoses sagemaker saml2:pysaml2 sanic sanic_ext scanpy schematics schwifty
    sdnotify segmentation_models_pytorch segno seleniumwire:selenium-wire semantic_kernel seqeval
    setuptools sgqlc shodan shopify:ShopifyAPI signxml simple_history:django-simple-history SimpleITK
    simpy skl2onnx skopt:scikit-optimize sktime skyfield slixmpp smbus2 smolagents
    snowflake.connector:snowflake-connector-python snowflake.snowpark:snowflake-snowpark-python
    snowflake.sqlalchemy social_django:social-auth-app-django solana solders sorl.thumbnail speechbrain
    spellchecker:pyspellchecker sphinx:Sphinx spidev spotipy sqids sqladmin sqlite_utils sqlitedict
    stable_baselines3 stamina stanza starlette_context starlette_exporter statsforecast
    stdnum:python-stdnum stomp:stomp.py streamlit_folium streamlit_option_menu supervision svglib
    svgwrite tablib tabula:tabula-py taggit:django-taggit talib:TA-Lib taskiq telebot:pyTelegramBotAPI
    telethon:Telethon tensorboard tensorflow_datasets tensorflow_hub tensorflow_probability
    tensorflow_text textblob textdistance textfsm textstat tf2onnx tf_keras tika timeago
    timeout_decorator tinydb tinymce:django-tinymce tinytag together tomli torch_geometric torchdata
    torchdiffeq torchinfo torchsde torchsummary torchtext tortoise:tortoise-orm transitions tree_sitter
    treebeard:django-treebeard treq triton trl troposphere tsfresh ttkbootstrap twisted:Twisted typesense
    typing_extensions uncertainties undetected_chromedriver urwid usearch utm vaderSentiment vaex valkey
    vertexai:google-cloud-aiplatform vertica_python virtualenv vobject vosk voyageai vtk
    waffle:django-waffle wagtail warcio webargs webdataset webpack_loader:django-webpack-loader webrtcvad
    webview:pywebview whoosh:Whoosh widget_tweaks:django-widget-tweaks wikipedia wordcloud workalendar
    wx:wxPython xformers xhtml2pdf Xlib:python-xlib xlutils xlwings yacs yagmail yara:yara-python yaspin
    youtube_dl yoyo:yoyo-migrations z3:z3-solver zenpy zeroconf zulip zxcvbn
"""

# Modules that several distributions provide. The repository decides; if it names none, the tables do.
PROVIDERS = {
    module: names.split()
    for module, names in {
        "cv2": "opencv-python opencv-python-headless opencv-contrib-python opencv-contrib-python-headless",
        "psycopg2": "psycopg2 psycopg2-binary",
        "faiss": "faiss-cpu faiss-gpu",
        "cupy": "cupy cupy-cuda11x cupy-cuda12x",
        "onnxruntime": "onnxruntime onnxruntime-gpu",
        "tensorflow": "tensorflow tensorflow-cpu tensorflow-gpu tensorflow-macos",
        "Crypto": "pycryptodome pycrypto",
        "PIL": "pillow pillow-simd",
        "jwt": "PyJWT jwt",
        "bson": "pymongo bson",
        "fpdf": "fpdf2 fpdf",
        "discord": "discord.py py-cord",
        "kafka": "kafka-python kafka-python-ng",
        "magic": "python-magic python-magic-bin file-magic",
        "slugify": "python-slugify awesome-slugify unicode-slugify",
        "dotenv": "python-dotenv django-dotenv",
        "multipart": "python-multipart multipart",
        "Levenshtein": "Levenshtein python-Levenshtein",
        "pygame": "pygame pygame-ce",
        "pinecone": "pinecone pinecone-client",
        "mlflow": "mlflow mlflow-skinny",
        "bs4": "beautifulsoup4 bs4",
        "pynvml": "nvidia-ml-py pynvml",
        "whisper": "openai-whisper whisper",
        "consul": "python-consul py-consul python-consul2",
        "ffmpeg": "ffmpeg-python python-ffmpeg",
        "snowflake": "snowflake snowflake-id",
        "ulid": "python-ulid ulid-py",
    }.items()
}

# Extras without which a package loads, but fails later. Each has an expression that finds its use in the code.
EXTRAS = {
    "pyjwt": {"crypto": r"['\"](?:[REP]S(?:256|384|512)K?|EdDSA)['\"]|PyJWK"},
    "pydantic": {"email": r"\b(?:EmailStr|NameEmail)\b"},
    "httpx": {"http2": r"http2 ?= ?True", "socks": r"socks5h?://"},
    "requests": {"socks": r"socks[45][ah]?://"},
    "celery": {"redis": r"(?i)(?:broker|backend).{0,80}rediss?://", "sqs": r"sqs://"},
    "passlib": {
        "bcrypt": r"['\"]bcrypt['\"]|hash import bcrypt",
        "argon2": r"['\"]argon2['\"]|hash import argon2",
    },
    "sqlalchemy": {"asyncio": r"sqlalchemy\.ext\.asyncio"},
    "psycopg": {"binary": r"psycopg"},
    "qrcode": {"pil": r"make_image\(|qrcode\.make\("},
    "python-telegram-bot": {"job-queue": r"\.job_queue\b", "webhooks": r"\.run_webhook\("},
}

# Modules of the standard library that some installations of Python lack.
REMOVED_MODULES = frozenset(
    """
    aifc asynchat asyncore audioop cgi cgitb crypt distutils imghdr imp lib2to3 nntplib pipes smtpd sndhdr telnetlib
    tkinter tomllib zoneinfo ConfigParser Queue StringIO cPickle httplib urllib2 urlparse
    """.split()  # noqa: SIM905
)
