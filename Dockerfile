# The add-on for Home Assistant OS (config.yaml); the Supervisor looks for this name in this folder.
# A utility's image is deploy/Containerfile.

FROM python:3.11-slim-bookworm AS build
WORKDIR /build
COPY . ./
# uv takes only the agent's packages from the lock file, and checks their hashes.
RUN sed -n '/^uv==/,/# via/p' requirements.lock > uv.txt && python -m venv tools \
 && tools/bin/pip install --quiet --no-cache-dir --require-hashes -r uv.txt
RUN python -m venv --without-pip /opt/wattloom \
 && tools/bin/uv pip install --quiet --no-cache --compile-bytecode --python /opt/wattloom/bin/python \
    --constraints requirements.lock ".[home]"

FROM python:3.11-slim-bookworm
COPY --from=build /opt/wattloom /opt/wattloom
ENV PATH=/opt/wattloom/bin:$PATH
# The Supervisor keeps /data across updates, and gives it to root.
CMD ["wattloom", "home", "add-on", "/data/home"]
