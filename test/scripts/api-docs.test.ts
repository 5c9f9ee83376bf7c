import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Declaration, readDeclarations } from '../../scripts/api-docs/declarations.ts'
import { renderPages, undocumented } from '../../scripts/api-docs/markdown.ts'
import { checkAnchors } from '../tidy/documents.ts'

const sources = {
  'index.ts': `
    export { job, type Job, type JobOptions, type Pool as WorkerPool } from './jobs.ts'`,
  'jobs.ts': `
    interface Base {
      /** Cancels the call. */
      readonly signal?: 'a' | 'b'
    }
    interface Rate {
      /** Per second. */
      readonly count: number
    }
    /** The options of a job. */
    export interface JobOptions extends Base {
      /**
       * The limit,
       * on two lines.
       */
      readonly rate?: Rate
      readonly bare: number
    }
    /** A job. */
    export interface Job {}
    /** Makes a {@link Job}. */
    export function job(pool: Pool, options: JobOptions): Job { return {} }
    /** Runs jobs. */
    export class Pool {
      #hidden = 1
      private alsoHidden = 2
      constructor(internal: string) {}
      static internalFactory(): void {}
      /** Runs one job. */
      run(): void
      run(job: Job): void
      run(implementation?: Job): void {}
    }`,
}

const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-api-docs-'))
let declarations: Declaration[]
let page: string

beforeAll(() => {
  for (const [file, text] of Object.entries(sources)) writeFileSync(path.join(folder, file), text)
  declarations = readDeclarations([path.join(folder, 'index.ts')], { noLib: true, types: [] })[0]!
  page = renderPages([{ title: 'jobs', file: 'jobs.md', summary: 'Jobs.', declarations }]).get('jobs.md')!
})

afterAll(() => rmSync(folder, { recursive: true, force: true }))

it('lists inherited options, each on one row', () => {
  expect(page).toContain('| `rate?` | [`Rate`](#rate) | The limit, on two lines. |')
  expect(page).toContain("| `signal?` | `'a' \\| 'b'` | Cancels the call. |")
})

it('documents a type that is mentioned but not exported', () => {
  expect(page).toMatch(/### Rate\n\n\*Not exported by name\.\*.*\| `count` \| `number` \| Per second\. \|/s)
})

it('uses the exported name of a type', () => {
  expect(page).toContain('job(pool: WorkerPool, options: JobOptions): Job')
})

it('shows a link tag as code', () => {
  expect(page).toContain('Makes a `Job`.')
})

it('shows overloads, and nothing that users cannot call', () => {
  expect(page).toContain('run(): void\nrun(job: Job): void\n```')
  expect(page).not.toMatch(/hidden|internal|implementation/i)
})

it('links to the right one of two headings that differ only in case', () => {
  expect(page).toContain('[`Job`](#job-1)')
  expect(checkAnchors(page, () => undefined)).toEqual([])
})

it('reports members without a doc comment', () => {
  expect(undocumented(declarations)).toEqual(['JobOptions.bare'])
})
