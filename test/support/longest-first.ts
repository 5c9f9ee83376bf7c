/**
 * Makes vitest start the longest files of a project first, so that a run does not end with one busy core. In a fresh
 * checkout vitest knows no durations and starts the largest files first, but a long random test is a small file.
 */
import { BaseSequencer, type TestSpecification } from 'vitest/node'

/** Returns a sequencer. `longest` has paths from the root of the repository, with the longest file first. */
export function longestFirst(longest: readonly string[]): typeof BaseSequencer {
  const rankOf = ({ moduleId }: TestSpecification) => {
    const rank = longest.findIndex((file) => moduleId.endsWith(`/${file}`))
    return rank < 0 ? longest.length : rank
  }
  return class extends BaseSequencer {
    override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
      const sorted = await super.sort(files)
      // The files of a project stay together, since only then do they share a process.
      const projects = [...new Set(sorted.map(({ project }) => project))]
      return sorted.sort((a, b) => projects.indexOf(a.project) - projects.indexOf(b.project) || rankOf(a) - rankOf(b))
    }
  }
}
