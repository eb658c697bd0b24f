FROM node:26-slim AS build
WORKDIR /opt/tercet
COPY . .
RUN npm ci --ignore-scripts --no-audit --no-fund
RUN npm run build
# The image gets only the packages that a node needs, in the versions of the lock file.
RUN npm ci --ignore-scripts --no-audit --no-fund --omit=dev --workspaces=false
RUN mkdir -p image/bin image/examples \
  && mv examples/tercet.config.ts image/examples \
  && mv dist node_modules package.json LICENSE NOTICE image \
  && chmod +x image/dist/src/main.js \
  && ln -s ../dist/src/main.js image/bin/tercet

FROM node:26-slim
COPY --from=build /opt/tercet/image /opt/tercet
ENV PATH=/opt/tercet/bin:$PATH TERCET_LISTEN=0.0.0.0:5984 TERCET_DATA=/data
WORKDIR /data
# This is the user "node" of the base image. Kubernetes can tell only by a number that a user is not root.
RUN chown 1000:1000 .
USER 1000:1000
VOLUME /data
EXPOSE 5984
# Some orchestrators restart an unhealthy container, and a node that waits for its peers gains nothing by that.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s \
  CMD ["node", "-e", "fetch('http://127.0.0.1:5984/livez').then(({ ok }) => process.exit(ok ? 0 : 1))"]
ENTRYPOINT ["tercet"]
CMD ["serve"]
