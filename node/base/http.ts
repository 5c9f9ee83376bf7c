/**
 * Node's functions for HTTP. An `import` of node:http would read all its exports, and the getter of `WebSocket` then
 * loads all of undici, which takes 4 MiB in each node.
 */
export const { createServer, get, request } = process.getBuiltinModule('node:http')
