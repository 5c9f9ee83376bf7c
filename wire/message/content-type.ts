/**
 * Bodies in the formats of other languages. Their publisher sent bytes, and named the format by its MIME type. The SDK
 * decodes JSON, text and MessagePack, and returns the bytes of all other types.
 */
import { readForeignValue } from '../values/value-reader.ts'

type Format = 'json' | 'text' | 'messagePack' | 'bytes'

interface Decoding {
  readonly contentType: string
  readonly format: Format
  /** The `charset` parameter of the MIME type. Default UTF-8. */
  readonly charset: string
}

/** The last parsed content type, since consecutive messages usually have the same one. */
let latest: Decoding = { contentType: '', format: 'bytes', charset: '' }

/**
 * Decodes a body by its MIME type: JSON, text or MessagePack. Other types stay bytes. Throws if the bytes do not match
 * the type, or if the platform does not support its charset.
 */
export function decodeTyped(
  bytes: Uint8Array,
  contentType: string,
  parseJson: (json: string) => unknown = JSON.parse,
): unknown {
  if (latest.contentType !== contentType) latest = decodingOf(contentType)
  const { format, charset } = latest
  switch (format) {
    case 'json':
      return parseJson(textOf(bytes, charset))
    case 'text':
      return textOf(bytes, charset)
    case 'messagePack':
      return readForeignValue(bytes)
    case 'bytes':
      return bytes
  }
}

function decodingOf(contentType: string): Decoding {
  const [type = ''] = contentType.toLowerCase().split(';', 1)
  const charset = /;\s*charset\s*=\s*"?([^\s;"]+)/i.exec(contentType)?.[1] ?? 'utf-8'
  return { contentType, format: formatOf(type.trim()), charset }
}

function formatOf(type: string): Format {
  if (/^application\/(?:[^/]+\+)?json$/.test(type)) return 'json'
  if (/^application\/(?:x-|vnd\.)?msgpack$/.test(type)) return 'messagePack'
  return type.startsWith('text/') ? 'text' : 'bytes'
}

function textOf(bytes: Uint8Array, charset: string): string {
  return new TextDecoder(charset, { fatal: true }).decode(bytes)
}
