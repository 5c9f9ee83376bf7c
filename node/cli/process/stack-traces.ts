/**
 * Makes printed stack traces name the files of the repository instead of those of the bundle (scripts/bundle-command.js).
 * Node could do that too, but it reads all source maps at the start, which a node would feel.
 *
 * Here a map is read when a trace is printed. That holds a node up for a tenth of a second, so it must not happen when a
 * trace is only read: Node's streams do so with each error that ends a connection.
 */
import { readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

/** Undefined for files without a map. */
const maps = new Map<string, SourceMap | undefined>()

/** Replaces all places in the text that are in a bundle by those in the sources. */
export function nameSources(text: string): string {
  return text.replace(/(file:\/\/[^()\s"\\]+):(\d+):(\d+)/g, (place, url: string, line: string, column: string) => {
    const origin = mapOf(url)?.findOrigin(Number(line), Number(column))
    if (origin === undefined || !('fileName' in origin)) return place
    return `${path.resolve(path.dirname(fileURLToPath(url)), origin.fileName)}:${origin.lineNumber}:${origin.columnNumber}`
  })
}

/** For errors that end the process: Node itself prints them. */
export function nameSourcesOfUncaught(): void {
  process.on('uncaughtExceptionMonitor', (error) => {
    if (error instanceof Error && error.stack !== undefined) error.stack = nameSources(error.stack)
  })
}

function mapOf(url: string): SourceMap | undefined {
  if (!maps.has(url)) maps.set(url, readMap(url))
  return maps.get(url)
}

function readMap(url: string): SourceMap | undefined {
  try {
    return new SourceMap(JSON.parse(readFileSync(new URL(`${url}.map`), 'utf8')))
  } catch {
    return undefined
  }
}
