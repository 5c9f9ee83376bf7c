# The image of a meshmq node. Build it from the root of the repository:
#
#     docker build --file deploy/Dockerfile --tag meshmq .

FROM node:26-trixie-slim AS build
WORKDIR /source
COPY . .
# The packages with native parts bring them along, so no install script has to run.
RUN npm ci --ignore-scripts --no-audit --no-fund \
 && npm run build \
 && npm pack --ignore-scripts --pack-destination /tmp
# Installing the tarball would resolve the dependencies anew. The image gets the versions of the lock file.
WORKDIR /opt/meshmq/lib/node_modules/meshmq
RUN tar --extract --gzip --strip-components=1 --file /tmp/meshmq-*.tgz \
 && cp /source/package-lock.json /source/.npmrc . \
 && npm ci --omit=dev --ignore-scripts --no-audit --no-fund \
 && mkdir /opt/meshmq/bin \
 && ln --symbolic "$PWD/dist/bin/meshmq.js" /opt/meshmq/bin/meshmq

FROM node:26-trixie-slim
COPY --from=build /opt/meshmq /opt/meshmq
ENV PATH=/opt/meshmq/bin:$PATH
# Commands that run in the container connect to its own node.
ENV MESHMQ_SERVERS=ws://127.0.0.1:7101
# A new volume gets the owner of the folder that it covers.
RUN mkdir /data && chown 1000:1000 /data
USER 1000:1000
VOLUME /data
EXPOSE 7101
# AMQP, Kafka, SQS, Redis and Kafka's second port. The node opens each of these ports only with its flag, such as --amqp.
EXPOSE 5672 9092 9324 6379 19092
# A port that takes only TLS answers 426 to a request without.
HEALTHCHECK --interval=10s --timeout=15s --start-period=10m --retries=6 CMD ["node", "-e", "const ask = (scheme) => require(`node:${scheme}`).get(`${scheme}://127.0.0.1:7101/healthz`, { rejectUnauthorized: false }, ({ statusCode }) => statusCode === 426 ? ask('https') : process.exit(statusCode === 200 ? 0 : 1)).on('error', () => process.exit(1)); ask('http')"]
# There is no shell in between, so the node gets the signals itself.
ENTRYPOINT ["meshmq"]
CMD ["--help"]
