/**
 * A vitest reporter that prints the slowest files of a run, so that it is clear where to start when a tier grows slow.
 * With MESHMQ_DURATIONS=save it also records the times of the files that have passed, which decide their tiers.
 */
import { writeFileSync } from 'node:fs'
import process from 'node:process'
import type { Reporter, TestModule } from 'vitest/node'
import { DURATIONS_FILE, durations, LISTED_SECONDS_MIN, testFiles } from '../tiers.ts'

const FILES_SHOWN = 10

export class SlowestFiles implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    if (process.env.MESHMQ_DURATIONS === 'save') save(modules)
    if (modules.length <= FILES_SHOWN) return
    const timed = modules.map((module) => {
      const { collectDuration, duration } = module.diagnostic()
      return { file: module.relativeModuleId, seconds: (collectDuration + duration) / 1000 }
    })
    console.log('The slowest files, with their imports:')
    for (const { file, seconds } of timed.sort((a, b) => b.seconds - a.seconds).slice(0, FILES_SHOWN)) {
      console.log(`${seconds.toFixed(1).padStart(7)} s  ${file}`)
    }
  }
}

/** Imports are left out, since the first file of a process loads the product for all others. */
function save(modules: readonly TestModule[]): void {
  const seconds = { ...durations }
  for (const module of modules.filter((each) => each.ok())) {
    seconds[module.relativeModuleId] = Math.round(module.diagnostic().duration / 100) / 10
  }
  const listed = testFiles.toSorted().filter((file) => seconds[file]! >= LISTED_SECONDS_MIN)
  const rows = Object.fromEntries(listed.map((file) => [file, seconds[file]]))
  writeFileSync(DURATIONS_FILE, `${JSON.stringify(rows, null, 2)}\n`)
}
