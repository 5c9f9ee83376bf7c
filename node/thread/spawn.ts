/** Finds the code of a node's thread, and starts it with its own heap and without the preloads of the service. */
import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { Worker, type WorkerOptions } from 'node:worker_threads'
import { MeshError } from '../../wire/errors.ts'
import { heapFlags } from '../base/heap-limit.ts'
import type { ThreadData } from './messages.ts'

const MIB = 1024 * 1024
/** A node needs this much heap to load its code, whatever its budget. */
const HEAP_MIB_MIN = 128
/** As `meshmq start` has it. V8's default is twice as much. */
const YOUNG_MIB = 48
/** The flags of the process that each thread has for itself, and that concern a node. */
const INHERITED_FLAGS =
  /(?<!\S)--(enable-source-maps|no-warnings|no-deprecation|preserve-symlinks|tls-m(in|ax)-v1\.\d|(no-)?network-family-autoselection|dns-result-order=\S+)(?!\S)/g

export function spawnThread(data: ThreadData, heapBudgetBytes: unknown): Worker {
  // The thread validates the budget, like all options.
  const budgetMib = Number.isSafeInteger(heapBudgetBytes) ? Math.ceil((heapBudgetBytes as number) / MIB) : 0
  // A file cannot be the entry point if the thread inherits the flag `--input-type`.
  return new Worker(entryCode(), {
    eval: true,
    name: 'meshmq',
    ...withoutPreloads(),
    workerData: data,
    transferList: [data.statuses],
    resourceLimits: {
      maxYoungGenerationSizeMb: YOUNG_MIB,
      ...(budgetMib > 0 && { maxOldGenerationSizeMb: Math.max(HEAP_MIB_MIN, budgetMib) }),
    },
  })
}

/**
 * The thread's code is found through the package's name, as the dashboard is. The URL of this module would not do: in an
 * application's bundle, it names the application. A bundle in CommonJS has no such URL at all.
 */
function entryCode(): string {
  const here = import.meta.url ?? __filename
  const name = here.endsWith('/node/thread/spawn.ts') ? 'node/thread/worker.ts' : 'dist/lib/thread.js'
  const file = path.join(packageFolder(here), name)
  if (!existsSync(file)) throw missing(file)
  return `import(${JSON.stringify(pathToFileURL(file).href)})`
}

function packageFolder(here: string): string {
  try {
    return path.dirname(createRequire(here).resolve('meshmq/package.json'))
  } catch {
    throw missing('node_modules/meshmq')
  }
}

function missing(file: string): MeshError {
  return new MeshError('Precondition', `${file} is missing: deploy the whole package meshmq beside your program`)
}

/**
 * A thread would run the service's `--require` and `--import` modules again, which may open ports or trace the node's own
 * traffic. Yarn's Plug'n'Play is the exception, since no package can be loaded without its preload. So is Deno, which refuses these flags.
 */
function withoutPreloads(): WorkerOptions {
  if ((process.versions.pnp ?? process.versions.deno) !== undefined) return {}
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ').match(INHERITED_FLAGS) ?? []
  // These apply to the thread in any case. It gets them only so that it can tell its heap's limit.
  const sizes = Object.entries(heapFlags()).map(([name, value]) => `--${name}=${value}`)
  // The node's use of `vm.measureMemory` does not concern the service.
  const options = [...flags, ...sizes, '--disable-warning=ExperimentalWarning'].join(' ')
  return { execArgv: [], env: { ...process.env, NODE_OPTIONS: options } }
}
