"""Well-known packages of npm that programs need when they run."""

# The versions were the newest ones in December 2026.
_PACKAGES = """
    @anthropic-ai/sdk@1.10.0 @apollo/client@4.3.8 @apollo/server@5.5.2 @aws-sdk/client-dynamodb@3.1178.0
    @aws-sdk/client-lambda@3.1178.0 @aws-sdk/client-s3@3.1178.0 @aws-sdk/client-secrets-manager@3.1178.0
    @aws-sdk/client-ses@3.1178.0 @aws-sdk/client-sns@3.1178.0 @aws-sdk/client-sqs@3.1178.0
    @aws-sdk/client-ssm@3.1178.0 @aws-sdk/lib-dynamodb@3.1178.0 @aws-sdk/lib-storage@3.1178.0
    @aws-sdk/s3-request-presigner@3.1178.0 @azure/cosmos@4.10.1 @azure/identity@4.14.1
    @azure/keyvault-secrets@4.12.0 @azure/service-bus@7.10.0 @azure/storage-blob@12.34.0
    @elastic/elasticsearch@9.5.1 @fastify/cors@11.4.3 @fastify/jwt@10.2.8 @fastify/multipart@10.1.9
    @fastify/static@10.1.11 @google-cloud/bigquery@9.3.0 @google-cloud/firestore@9.4.1
    @google-cloud/logging@12.1.0 @google-cloud/pubsub@6.4.1 @google-cloud/secret-manager@7.2.0
    @google-cloud/storage@8.4.0 @google-cloud/tasks@7.1.0 @grpc/grpc-js@1.14.7 @grpc/proto-loader@0.8.1
    @hapi/hapi@21.4.10 @influxdata/influxdb-client@1.35.0 @koa/router@15.7.0 @langchain/core@1.5.0
    @langchain/openai@1.8.5 @nestjs/axios@12.0.1 @nestjs/common@12.6.3 @nestjs/config@12.0.1
    @nestjs/core@12.6.3 @nestjs/jwt@12.0.2 @nestjs/passport@12.0.0 @nestjs/platform-express@12.6.3
    @nestjs/schedule@12.0.2 @nestjs/swagger@12.1.3 @nestjs/typeorm@12.0.3 @octokit/core@7.0.8
    @octokit/rest@22.0.1 @opentelemetry/api@1.10.0 @opentelemetry/sdk-node@0.301.2 @prisma/client@7.10.1
    @sendgrid/mail@8.1.6 @sentry/browser@11.12.0 @sentry/node@11.16.0 @slack/bolt@5.1.0
    @slack/web-api@8.2.0 @tanstack/react-query@5.108.4 @trpc/client@11.25.2 @trpc/server@11.25.2
    adm-zip@0.6.1 agenda@6.2.6 ai@7.0.185 ajv@8.20.0 ajv-formats@3.0.1 amqp-connection-manager@5.0.0
    amqplib@2.3.1 apollo-server@3.13.0 apollo-server-express@3.13.0 applicationinsights@3.17.0
    archiver@8.0.0 argon2@0.45.1 async@3.2.6 async-retry@1.3.3 aws-sdk@2.1693.0 axios@1.21.1
    axios-retry@4.5.0 basic-ftp@6.2.3 bcrypt@6.0.0 bcryptjs@3.0.3 bee-queue@2.0.0 better-sqlite3@13.2.0
    big.js@7.0.1 bignumber.js@11.1.5 bluebird@3.7.2 bn.js@5.2.5 body-parser@2.4.0 bottleneck@2.19.5
    boxen@9.0.0 bull@4.16.5 bullmq@6.7.6 bunyan@2.0.5 cacheable-request@13.0.19 cassandra-driver@4.10.0
    chalk@6.0.1 cheerio@1.2.0 chokidar@6.0.0 class-transformer@0.5.1 class-validator@0.15.1
    cli-progress@3.12.0 cli-table3@0.6.5 clone-deep@4.0.1 colors@1.4.0 commander@15.1.0
    compression@1.8.2 config@5.0.1 connect@3.7.0 convict@6.2.5 cookie@2.0.2 cookie-parser@1.4.7
    cookie-session@2.1.1 cors@2.8.6 cosmiconfig@10.0.1 cron@4.4.0 croner@11.0.0 cross-fetch@4.1.0
    cross-spawn@7.0.6 crypto-js@4.2.0 csurf@1.11.0 csv-parse@7.0.3 csv-parser@3.2.1 csv-stringify@6.9.0
    cuid@3.0.0 dataloader@2.2.3 date-fns@4.4.0 date-fns-tz@3.2.0 dayjs@1.11.23 dd-trace@6.21.0
    debug@4.4.3 decimal.js@10.6.0 deepmerge@4.3.1 discord.js@14.28.1 dompurify@3.4.18 dotenv@18.0.10
    dotenv-expand@1000.0.0 ejs@7.0.2 env-var@7.5.0 envalid@8.2.0 ethers@6.17.0 eventemitter3@5.0.4
    exceljs@4.4.0 execa@10.2.1 express@5.3.0 express-async-errors@3.1.1 express-jwt@8.5.1
    express-rate-limit@8.7.4 express-session@1.19.0 express-validator@7.3.2 fast-csv@5.0.8
    fast-deep-equal@3.1.3 fast-glob@3.3.3 fast-json-stable-stringify@2.1.0 fast-xml-parser@5.12.1
    fastify@5.12.8 figlet@1.12.0 file-type@22.3.0 firebase@13.2.0 firebase-admin@14.5.1
    firebase-functions@7.4.0 form-data@4.0.6 fs-extra@11.4.1 geolib@3.3.14 glob@15.0.0 globby@16.2.4
    google-auth-library@11.3.4 google-protobuf@4.0.3 googleapis@188.0.0 got@16.1.0 graphql@17.1.0
    graphql-request@7.4.0 graphql-tag@2.12.7 graphql-yoga@6.0.1 gray-matter@4.0.3 handlebars@4.7.10
    hbs@4.3.1 he@2.0.0 helmet@8.3.0 hono@4.13.23 hot-shots@17.1.1 http-errors@2.0.1 http-proxy@1.18.1
    http-proxy-agent@9.1.0 http-proxy-middleware@4.2.1 https-proxy-agent@9.1.0 i18n@0.15.4
    i18next@27.2.11 iconv-lite@0.7.3 immer@11.2.10 immutable@5.2.1 influx@5.12.0 ini@7.0.0
    inquirer@14.3.1 io-ts@2.2.22 ioredis@6.1.0 ip@2.0.1 ipaddr.js@2.5.0 jimp@1.6.1 joi@18.3.2
    jose@6.2.19 js-yaml@5.5.0 jsdom@31.0.1 json5@2.2.3 jsonschema@1.5.0 jsonwebtoken@9.0.3 jszip@3.10.2
    jwks-rsa@4.1.0 kafkajs@2.2.4 keyv@6.1.0 kleur@4.1.5 knex@3.3.0 koa@3.3.0 koa-bodyparser@4.4.1
    koa-router@14.0.0 ky@2.1.0 langchain@1.6.7 level@10.0.0 libp2p@3.3.11 limiter@4.1.0 lodash@4.18.1
    lodash-es@4.18.1 log4js@6.9.1 loglevel@1.9.2 lowdb@7.0.1 lru-cache@11.5.3 luxon@3.7.2
    mailgun.js@14.0.1 markdown-it@15.0.3 marked@18.2.1 mathjs@15.2.0 memcached@2.2.2 meow@14.1.0
    method-override@3.0.0 micromatch@4.0.8 mikro-orm@7.2.1 mime@4.1.2 mime-types@3.0.2 minimatch@11.0.9
    minimist@1.2.8 minio@8.0.7 mitt@3.0.1 mkdirp@3.0.1 moment@2.31.0 moment-timezone@0.6.6 mongodb@7.8.0
    mongoose@9.12.1 morgan@1.12.1 mqtt@5.16.1 ms@2.1.3 mssql@12.7.16 multer@2.5.0 multiformats@14.0.5
    mustache@4.2.0 mysql@2.18.1 mysql2@3.26.1 nanoid@6.0.2 nats@2.29.3 nconf@0.13.0 nedb@1.8.0
    needle@3.5.0 neo4j-driver@6.3.0 newrelic@14.5.1 next@16.5.0 node-cache@5.1.2 node-cron@4.6.0
    node-fetch@3.3.2 node-schedule@2.1.1 node-statsd@0.1.1 node-telegram-bot-api@2.1.0 nodemailer@10.6.1
    nunjucks@3.2.4 oauth2-server@3.1.1 object-hash@3.0.0 objection@4.4.3 octokit@5.0.5 openai@7.60.0
    openid-client@6.9.1 ora@10.0.0 oracledb@26.0.0 otplib@13.5.0 p-limit@7.3.3 p-map@7.1.1
    p-queue@10.0.0 p-retry@9.0.0 papaparse@5.7.1 passport@0.7.0 passport-google-oauth20@2.0.0
    passport-jwt@4.0.1 passport-local@1.0.0 pdf-lib@1.17.1 pdf-parse@2.4.5 pdfkit@0.21.0 pg@8.23.1
    pg-hstore@2.3.4 pg-promise@12.7.1 picocolors@1.1.1 pino@10.4.0 pino-http@11.0.0 pino-pretty@13.2.0
    playwright@1.65.2 playwright-core@1.65.2 polka@0.5.2 prom-client@15.1.3 prompts@2.4.2
    protobufjs@8.8.1 pug@3.0.4 puppeteer@25.16.0 puppeteer-core@25.16.0 qrcode@1.5.4 qs@6.17.1
    query-string@10.0.0 ramda@0.32.0 rate-limiter-flexible@11.4.0 rc@1.2.8 react@19.3.1 react-dom@19.3.1
    react-redux@9.3.1 react-router-dom@7.18.5 redis@6.4.0 redux@5.0.1 reflect-metadata@0.2.2
    regenerator-runtime@0.14.1 restify@12.0.0 rimraf@6.1.4 rxjs@7.8.2 sanitize-html@2.18.1 semver@7.8.6
    sequelize@6.37.8 serialport@13.0.0 serve-static@2.2.1 sharp@0.35.6 shelljs@0.10.0 shortid@2.2.17
    signale@1.4.0 simple-git@4.0.2 slugify@1.6.9 socket.io@4.8.4 socket.io-client@4.8.4 sockjs@0.3.24
    socks-proxy-agent@10.1.0 speakeasy@2.0.0 sqlite3@6.0.1 ssh2@1.17.0 ssh2-sftp-client@12.1.1
    stripe@23.2.0 styled-components@6.6.0 superagent@10.4.2 superstruct@2.0.2 svelte@5.60.1
    swagger-jsdoc@6.3.0 swagger-ui-express@5.0.1 swr@2.5.1 tar@8.1.5 tedious@20.3.9 telegraf@4.16.3
    tmp@0.2.7 tmp-promise@3.0.3 toml@5.0.1 tslib@2.9.1 twilio@6.2.0 type-graphql@1.1.1 typeorm@1.1.4
    ua-parser-js@2.0.10 ulid@3.0.2 underscore@1.13.8 undici@8.12.4 unzipper@0.12.5 user-agents@2.1.198
    uuid@14.0.3 validator@13.15.35 viem@2.58.8 vue@3.5.47 web3@4.16.0 winston@3.19.0
    winston-daily-rotate-file@5.0.0 ws@8.23.0 xlsx@0.18.5 xml2js@0.6.2 yaml@2.9.1 yargs@18.2.0 yup@1.7.1
    zeromq@6.8.0 zod@4.6.7 zustand@5.1.0
"""
# These are model-written, and have no versions.
_NAMES = """
    @actions/core @actions/github @babel/runtime @clickhouse/client @faker-js/faker @fastify/autoload
    @fastify/cookie @fastify/helmet @fastify/rate-limit @fastify/sensible @fastify/swagger
    @fastify/websocket @google/generative-ai @hapi/boom @hapi/joi @hono/node-server @koa/cors
    @kubernetes/client-node @modelcontextprotocol/sdk @nestjs/graphql @nestjs/mapped-types
    @nestjs/microservices @nestjs/mongoose @nestjs/terminus @nestjs/throttler @nestjs/websockets
    @notionhq/client @reduxjs/toolkit @sinclair/typebox @socket.io/redis-adapter @solana/web3.js
    @supabase/supabase-js ansi-colors async-mutex awilix bs58 busboy bytes cache-manager camelcase canvas
    celebrate change-case classnames cloudinary clsx colorette connect-flash connect-history-api-fallback
    connect-mongo connect-pg-simple connect-redis consola core-js cron-parser csvtojson d3 diff dockerode
    docx dotenv-flow dotenv-safe drizzle-orm elliptic enquirer errorhandler escape-html eventsource
    express-async-handler express-basic-auth express-ejs-layouts express-fileupload express-flash
    express-graphql express-handlebars express-mongo-sanitize express-openapi-validator express-slow-down
    express-useragent express-winston express-ws extract-zip fastify-plugin filesize find-up
    fluent-ffmpeg follow-redirects formidable fuse.js generic-pool geoip-lite get-port graceful-fs grammy
    graphql-subscriptions graphql-ws helia highlight.js hpp html-entities html-to-text htmlparser2
    http-status http-status-codes image-size inversify isomorphic-fetch json2csv jwt-decode koa-body
    koa-compose koa-helmet koa-jwt koa-logger koa-session koa-static kysely ldapjs libphonenumber-js
    liquidjs lodash.clonedeep lodash.debounce lodash.get lodash.merge lusca mailparser mammoth mariadb
    md5 mjml module-alias mongoose-paginate-v2 mongoose-unique-validator multer-s3 multiparty node-forge
    node-html-parser numeral ofetch on-finished open opossum p-timeout pako parse5 passport-facebook
    passport-github2 passport-http-bearer passport-local-mongoose passport-oauth2 path-to-regexp pdfmake
    pg-boss pg-format piscina pluralize postgres postmark pretty-bytes pretty-ms progress prop-types
    proxy-agent raw-body razorpay readable-stream redlock request request-ip request-promise resend
    response-time retry rss-parser sequelize-typescript serialize-error serve-favicon serve-index
    serverless-http showdown source-map-support split2 sqlite string-width strip-ansi superjson
    systeminformation tar-stream through2 tough-cookie tsyringe turndown tweetnacl typedi umzug valibot
    web-push which workerpool xmlbuilder2 xss xss-clean yamljs yauzl
"""
VERSIONS = dict.fromkeys(_NAMES.split(), "") | {
    name: version for name, _, version in (each.rpartition("@") for each in _PACKAGES.split())
}
