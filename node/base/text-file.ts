/**
 * Reads the text files that people write, in the encodings of their editors: UTF-8 with or without a byte-order mark,
 * or UTF-16 from Notepad and PowerShell on Windows. Line ends are kept, so a parser must accept CRLF.
 */
import { existsSync, readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be'

/** Throws the error of the operating system, which names the file. */
export function readTextFile(file: string): string {
  try {
    return decodeText(readFileSync(expandHome(file)))
  } catch (error) {
    throw withFileName(error, file)
  }
}

/** Removes the byte-order mark. Invalid bytes become U+FFFD, or with `fatal` throw a TypeError. */
export function decodeText(bytes: Uint8Array, { fatal = false } = {}): string {
  return new TextDecoder(encodingOf(bytes), { fatal }).decode(bytes)
}

/** Node names the file if it cannot open it, but not if it cannot read it, as with a directory. */
export function withFileName(error: unknown, file: string): unknown {
  if (error instanceof Error && 'syscall' in error && !('path' in error)) error.message += ` '${file}'`
  return error
}

/** Detects the encoding by the byte-order mark or, without one, by the zero bytes of ASCII characters. */
export function encodingOf(bytes: Uint8Array): Encoding {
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
