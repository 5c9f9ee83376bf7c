/**
 * The one reader of the text files that people write. It accepts the encodings of their editors: UTF-8 with or without
 * a byte-order mark, and UTF-16 with one, as Notepad and PowerShell write it. Any other encoding would have to be
 * guessed, so it is refused. Line ends are kept, so a parser must accept CRLF and blank lines at the end.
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
 * `source` but quotes none of the text.
 */
export function decodeText(bytes: Uint8Array, source: string): string {
  const encoding = markedEncoding(bytes) ?? 'utf-8'
  let text: string
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes)
  } catch {
    throw invalidText(source, encoding)
  }
  // UTF-32 and UTF-16 without a mark may decode without an error, but with NULs between their characters.
  if (text.includes('\0')) throw invalidText(source, encoding)
  return text
}

export function invalidText(where: string, encoding: string): MeshError {
  const what =
    encoding === 'utf-8' ? 'UTF-8; it may be in a code page, or in UTF-16 without a byte-order mark' : 'UTF-16'
  return new MeshError('Validation', `${where}: the text is not valid ${what}. Save it as UTF-8`)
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
