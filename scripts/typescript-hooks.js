/**
 * Node's module hooks for TypeScript files. esbuild compiles each file once, and all processes share the result through
 * a cache. Unlike tsx, the hooks add no code to functions, so the sources run as fast as the build does.
 */
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { threadId } from 'node:worker_threads'

const options = {
  loader: 'ts',
  format: 'esm',
  target: 'node26',
  sourcemap: 'inline',
  sourcesContent: false,
  tsconfigRaw: { compilerOptions: { verbatimModuleSyntax: true } },
}
const require = createRequire(import.meta.url)
const compiler = JSON.stringify([require('esbuild/package.json').version, options])
/** Has one file for each source file: the hash of the compiler and the source text, followed by the code. */
const cache = path.resolve(import.meta.dirname, '../node_modules/.cache/meshmq-typescript')

/**
 * Resolves the two most frequent kinds of imports without the next hook. That of vitest would report each import to its
 * main process, which takes time, and fails the run if a report is still unanswered when a test file ends.
 *
 * A module whose URL has the query `?copy=N` passes it on to its imports (test/support/fresh-copy.ts).
 */
export function resolve(specifier, context, nextResolve) {
  if (specifier.startsWith('node:')) return { url: specifier, shortCircuit: true }
  const url = /^\.\.?\/.*\.ts$/.test(specifier) ? new URL(specifier, context.parentURL) : undefined
  if (url === undefined || !existsSync(url)) return nextResolve(specifier, context)
  return { url: url.href + (/\?copy=\d+$/.exec(context.parentURL)?.[0] ?? ''), shortCircuit: true }
}

export function load(url, context, nextLoad) {
  if (!url.startsWith('file:') || !new URL(url).pathname.endsWith('.ts')) return nextLoad(url, context)
  return { format: 'module', source: compile(fileURLToPath(url)), shortCircuit: true }
}

function compile(file) {
  const text = readFileSync(file, 'utf8')
  const hash = hashOf(compiler + text)
  const cacheFile = path.join(cache, hashOf(file))
  const cached = existsSync(cacheFile) ? readFileSync(cacheFile, 'utf8') : ''
  if (cached.startsWith(hash)) return cached.slice(hash.length)
  const { code } = require('esbuild').transformSync(text, { ...options, sourcefile: file })
  // The rename ensures that other processes never read a partial file.
  const temporary = `${cacheFile}.${process.pid}.${threadId}`
  mkdirSync(cache, { recursive: true })
  writeFileSync(temporary, hash + code)
  try {
    renameSync(temporary, cacheFile)
  } catch {
    // Windows cannot replace a file that another process has open. That process has compiled the same source.
    rmSync(temporary, { force: true })
  }
  return code
}

function hashOf(text) {
  return createHash('sha256').update(text).digest('hex')
}
