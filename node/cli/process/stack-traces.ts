/**
 * Maps printed stack traces from the bundle (scripts/bundle-node.js) to the source files. Node's own source map
 * support reads all maps at startup, which would slow down the start of a node.
 *
 * Here a map is read when a trace is printed. That blocks the event loop for a tenth of a second, so it must not happen
 * when a trace is only read: Node's streams read the stack of each error that ends a connection.
 */
import { readFileSync } from 'node:fs'
import { SourceMap } from 'node:module'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

const maps = new Map<string, SourceMap | undefined>()

/** Replaces each `file:line:column` of the bundled CLI in a stack trace by the location in the source files. */
export function nameSources(text: string): string {
  return text.replace(/(file:\/\/[^()\s"\\]+):(\d+):(\d+)/g, (location, url: string, line: string, column: string) => {
    const origin = mapOf(url)?.findOrigin(Number(line), Number(column))
    if (origin === undefined || !('fileName' in origin)) return location
    return `${path.resolve(path.dirname(fileURLToPath(url)), origin.fileName)}:${origin.lineNumber}:${origin.columnNumber}`
  })
}

/** Makes the stack traces of uncaught errors, which Node itself prints, name source files and not the bundle. */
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
