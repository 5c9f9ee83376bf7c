/** A vitest reporter that prints the slowest files of a run, so that it is clear where to start when a check grows slow. */
import type { Reporter, TestModule } from 'vitest/node'

const FILES_SHOWN = 10

export class SlowestFiles implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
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
