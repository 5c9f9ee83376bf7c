/** Declares the module that scripts/lua/generate.js writes, so that the type check does not need it. */

/** Returns the Lua interpreter's WebAssembly, compressed with Brotli and encoded as base64. */
export function compressedWasm(): string
