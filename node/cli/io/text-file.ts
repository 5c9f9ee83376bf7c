/**
 * Reads small text files in the encodings that editors write: UTF-8 with or without a byte-order mark, or UTF-16 from
 * Notepad and PowerShell on Windows.
 */
import { existsSync, readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'

export function readTextFile(file: string): string {
  const bytes = readFileSync(expandHome(file))
  // The decoder removes the byte-order mark.
  return new TextDecoder(encodingOf(bytes)).decode(bytes)
}

/** Detects the encoding by the byte-order mark or, without one, by the zero bytes of ASCII characters. */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be'
  return 'utf-8'
}

/**
 * Replaces a leading `~` by the home directory. Shells do that in most positions, but not in `--data=~/meshmq` and not
 * in files. A path that exists literally, in a directory named `~`, is left alone, so that its data stays in use.
 */
export function expandHome(file: string): string {
  if (!/^~(?=[/\\]|$)/.test(file) || existsSync(file)) return file
  return path.join(homedir(), file.slice(1))
}
