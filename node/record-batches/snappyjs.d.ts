/** Type declarations for the package `snappyjs`, which has none of its own. */
declare module 'snappyjs' {
  export function uncompress(compressed: Buffer): Uint8Array
  export function compress(bytes: Buffer): Uint8Array
}
