/**
 * The one reader of the text files that people write. It accepts the encodings of their editors: UTF-8 with or without
 * a byte-order mark, and UTF-16 from Notepad and PowerShell. Any other code page would have to be guessed, so it is
 * refused. Line ends are kept, so a parser must accept CRLF and blank lines at the end.
 */

import { existsSync, readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'
import { isError } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be'

/** Throws MeshError Validation for invalid text, or a system error. Both name the file. */
export function readTextFile(file: string): string {
  try {
    return decodeText(readFileSync(expandHome(file)), file)
  } catch (error) {
    throw withFileName(error, file)
  }
}

/**
 * Decodes bytes as text, without the byte-order mark. For invalid bytes it throws MeshError Validation, which names
 * `source` and the line but quotes none of the text.
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  // Reject UTF-32. Its byte-order mark is that of UTF-16 followed by two zero bytes.
  if (markedEncoding(bytes) === 'utf-16le' && bytes[2] === 0 && bytes[3] === 0) throw invalidText(`${source}, line 1`)
  const encoding = encodingOf(bytes)
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    throw invalidText(`${source}, line ${firstInvalidLine(bytes, encoding)}`, encoding)
  }
}

export function invalidText(where: string, encoding = 'utf-8'): MeshError {
  const why = `the text is not valid ${encoding.slice(0, 6).toUpperCase()}, so its code page is unknown`
  return new MeshError(
    'Validation',
    `${where}: ${why}; save it as UTF-8, or convert it: iconv -f WINDOWS-1252 -t UTF-8`,
  )
}

/** Lines count from 1. This uses a binary search, since the decoder's error has no position. */
function firstInvalidLine(bytes: Uint8Array, encoding: Encoding): number {
  let text = ''
  for (let [valid, invalid] = [0, bytes.length + 1]; invalid - valid > 1; ) {
    const middle = (valid + invalid) >>> 1
    try {
      text = new TextDecoder(encoding, { fatal: true }).decode(bytes.subarray(0, middle), { stream: true })
      valid = middle
    } catch {
      invalid = middle
    }
  }
  return text.split('\n').length
}

/** Editors add line ends and blank lines to a password file. Spaces on the password's line are kept. */
export function withoutFinalLineEnds(text: string): string {
  return text.replace(/[\r\n]\s*$/, '')
}

/** Adds the file's name to a system error. Node omits it if a read fails after the open, as with a directory. */
export function withFileName(error: unknown, file: string): unknown {
  if (isError(error) && 'syscall' in error && !('path' in error)) error.message += ` '${file}'`
  return error
}

/** Detects the encoding by the byte-order mark or, without one, by the zero bytes of ASCII characters. */
function encodingOf(bytes: Uint8Array): Encoding {
  const [first, second] = bytes
  const unmarked = first !== 0 && second === 0 ? 'utf-16le' : first === 0 && second !== 0 ? 'utf-16be' : 'utf-8'
  return markedEncoding(bytes) ?? unmarked
}

export function markedEncoding([first, second, third]: Uint8Array): Encoding | undefined {
  if (first === 0xef && second === 0xbb && third === 0xbf) return 'utf-8'
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  return first === 0xfe && second === 0xff ? 'utf-16be' : undefined
}

/**
 * Replaces a leading `~` by the home directory. Shells do that in most positions, but not in `--data=~/meshmq` and not
 * in files. A path that exists literally, in a directory named `~`, is left alone, so that its data stays in use.
 */
export function expandHome(file: string): string {
  if (!/^~(?=[/\\]|$)/.test(file) || existsSync(file)) return file
  return path.join(homedir(), file.slice(1))
}
