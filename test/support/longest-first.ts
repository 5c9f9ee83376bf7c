/**
 * Makes vitest start the longest files of a project first, so that a run does not end with one busy core. In a fresh
 * checkout vitest knows no durations and starts the largest files first, but a long random test is a small file.
 */
import path from 'node:path'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { testFiles } from '../tiers.ts'

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rankOf = ({ moduleId }: TestSpecification) =>
      testFiles.indexOf(path.posix.relative(this.ctx.config.root, moduleId))
    const sorted = await super.sort(files)
    // The files of a project stay together, since only then do they share a process.
    const projects = [...new Set(sorted.map(({ project }) => project))]
    return sorted.sort((a, b) => projects.indexOf(a.project) - projects.indexOf(b.project) || rankOf(a) - rankOf(b))
  }
}
