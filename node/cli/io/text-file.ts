/**
 * Reads small text files as people save them: UTF-8 with or without a byte-order mark, or UTF-16 as Notepad and
 * PowerShell on Windows write it.
 */
import { existsSync, readFileSync } from 'node:fs'
import { homedir } from 'node:os'
import path from 'node:path'

export function readTextFile(file: string): string {
  const bytes = readFileSync(expandHome(file))
  // The decoder removes the byte-order mark.
  return new TextDecoder(encodingOf(bytes)).decode(bytes)
}

/** The order of the bytes shows in the mark or, without one, in the zero bytes of ASCII characters. */
export function encodingOf([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le'
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be'
  return 'utf-8'
}

/**
 * Puts the home directory in the place of a leading `~`. Shells do that in most places, but not in `--data=~/meshmq`
 * and not in files. If there is a directory that is really called `~`, something took the path literally before. It
 * stays in use.
 */
export function expandHome(file: string): string {
  if (!/^~(?=[/\\]|$)/.test(file) || existsSync(file)) return file
  return path.join(homedir(), file.slice(1))
}
