/**
 * Makes vitest start the longest files of a project first, so that a run does not end with one busy core. In a fresh
 * checkout vitest knows no durations and starts the largest files first, but a long random test is a small file.
 */
import path from 'node:path'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { testFiles } from '../tiers.ts'

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = await super.sort(files)
    // The files of a project stay together, since only then do they share a process.
    const projects = [...new Set(sorted.map(({ project }) => project))]
    return this.#byDuration(sorted).sort((a, b) => projects.indexOf(a.project) - projects.indexOf(b.project))
  }

  /** Deals the files out in turn, so that the shards take about equally long. */
  override async shard(files: TestSpecification[]): Promise<TestSpecification[]> {
    const { index, count } = this.ctx.config.shard!
    return this.#byDuration(files).filter((_, rank) => rank % count === index - 1)
  }

  #byDuration(files: TestSpecification[]): TestSpecification[] {
    const rankOf = ({ moduleId }: TestSpecification) =>
      testFiles.indexOf(path.posix.relative(this.ctx.config.root, moduleId))
    return files.toSorted((a, b) => rankOf(a) - rankOf(b))
  }
}
