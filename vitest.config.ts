import path from 'node:path'
import process from 'node:process'
import { defineConfig } from 'vitest/config'
// The sources import a generated module.
import './scripts/lua/generate.js'
import { SlowestFiles } from './test/support/slowest-files.ts'
import { fewerCollections, workerFlags } from './test/support/v8-flags.ts'
import { foldersByNeed, type Project, testFiles } from './test/tiers.ts'

/** The workers and the programs that they start strip and compile each source file only once. */
process.env.NODE_COMPILE_CACHE ??= path.join(import.meta.dirname, 'node_modules/.cache/compiled')

/** Set by scripts/check.js, which reads the counts of passed, failed and skipped tests from the report. */
const report = process.env.MESHMQ_TEST_REPORT

const json: ['json', { outputFile?: string }] = ['json', { outputFile: report }]

/** Files share a process, so that the code is loaded and compiled once. */
const shared = { isolate: false, execArgv: [...workerFlags, ...fewerCollections] }

const setupFiles = ['test/support/setup-hooks.ts', 'test/support/setup.ts']

const projects: Record<Project, object> = {
  'in-memory': { ...shared, setupFiles: [...setupFiles, 'test/support/no-ports.ts'] },
  shared,
  isolated: {},
  // `vi.mock` needs the module runner. The empty `experimental` replaces the one below, which turns the runner off.
  mocking: { experimental: {}, fsModuleCache: true, setupFiles: ['test/support/setup.ts'] },
}

const common = {
  // These limits are for hangs. The longest random tests take 30 s on a slow machine whose cores are both busy,
  // and ten times as long with all their runs.
  testTimeout: process.env.MESHMQ_RUNS === 'all' ? 900_000 : 180_000,
  hookTimeout: 90_000,
  execArgv: workerFlags,
  pool: 'forks',
  // Node loads the tests and the sources itself. Vitest's module runner would turn each use of an import into the call
  // of a getter, and would fetch each module from the main process.
  experimental: { viteModuleRunner: false, nodeLoader: false },
  setupFiles,
}

/** Tests with real nodes often wait for timers and sockets. The identity providers each need most of the machine. */
const workers: Readonly<Record<string, number>> = { processes: 4, 'identity-providers': 1 }

/** `--mode NEED` selects the files with that need. Without it, the mode is `test`, and vitest finds all files. */
export default defineConfig(({ mode }) => {
  const needs = Object.keys(foldersByNeed)
  if (mode !== 'test' && !needs.includes(mode))
    throw new Error(`No test needs '${mode}'. Name one of: ${needs.join(', ')}`)
  const chosen = testFiles.filter(({ need }) => mode === 'test' || need === mode)
  return {
    test: {
      // Projects must not inherit this (by `extends`), since a project's own value overrides the flag `--maxWorkers`.
      maxWorkers: workers[mode] ?? 2,
      reporters: ['default', new SlowestFiles(), ...(report === undefined ? [] : [json])],
      projects: Object.entries(projects).map(([name, options]) => {
        const files = chosen.filter(({ project }) => project === name)
        // The setup bundles the command line.
        const startsNothing = files.every(({ need }) =>
          ['nothing', 'sources', 'simulation', 'large-state'].includes(need),
        )
        const globalSetup = startsNothing ? [] : ['test/cli/global-setup.ts']
        return { test: { ...common, ...options, name, include: files.map(({ file }) => file), globalSetup } }
      }),
    },
  }
})
