/**
 * The seeds of a search that runs for a set time.
 *
 * The minimum coverage is a rate, and a few seeds often miss that of a rare event by chance. So a search that has to
 * reach it goes on after its time, until all rates are reached at once.
 */
import type { Report } from './report.ts'
import type { RunResult } from './result.ts'

/** After this many seeds, a rate that is still too low is no accident. */
const seedsForCoverageMax = 2_000

export class TimedSearch {
  /** The seeds that were still running at that moment do not change this. */
  isCovered = false
  readonly #report: Report<RunResult<object>>
  readonly #needsCoverage: boolean
  readonly #isTimeUp: () => boolean

  constructor(report: Report<RunResult<object>>, needsCoverage: boolean, isTimeUp: () => boolean) {
    this.#report = report
    this.#needsCoverage = needsCoverage
    this.#isTimeUp = isTimeUp
  }

  *seeds(first: number): Generator<number> {
    const report = this.#report
    let seed = first
    do yield seed++
    while (!this.#isTimeUp())
    while (this.#needsCoverage && report.failures.length === 0 && report.runs < seedsForCoverageMax) {
      this.isCovered = report.missedCoverage().length === 0
      if (this.isCovered) return
      yield seed++
    }
  }
}
