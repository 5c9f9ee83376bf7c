import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Declaration, readDeclarations } from '../../scripts/api-docs/declarations.ts'
import { renderPages, splitOff, undocumented } from '../../scripts/api-docs/markdown.ts'
import { checkAnchors } from '../tidy/documents.ts'

const sources = {
  'index.ts': `
    export { type Base, job, type Job, type JobOptions, type Pool as WorkerPool } from './jobs.ts'`,
  'jobs.ts': `
    /** The options of every call. */
    export interface Base {
      /** Cancels the call. */
      readonly signal?: 'a' | 'b'
    }
    interface Internal {
      /** Rare. */
      readonly extra: number
    }
    interface Rate {
      /** Per second. */
      readonly count: number
    }
    /** The options of a job. */
    export interface JobOptions extends Base, Internal {
      /**
       * The limit,
       * on two lines.
       */
      readonly rate?: Rate
      readonly bare: number
    }
    /** A job. */
    export interface Job extends Internal {}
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

it('lists options, each on one row', () => {
  expect(page).toContain('| `rate?` | [`Rate`](#rate) | The limit, on two lines. |')
  expect(page).toContain("| `signal?` | `'a' \\| 'b'` | Cancels the call. |")
})

it('links to inherited options instead of repeating their rows', () => {
  expect(page).toContain('As in [`Base`](#base): `signal`.')
  expect(page.match(/Cancels the call/g)).toHaveLength(1)
})

it('has one row for an option that several types inherit from an internal one', () => {
  expect(page.split('| `extra` | `number` | Rare. |')).toHaveLength(2)
  expect(page).toContain('As in [`Job`](#job-1): `extra`.')
  expect(page).not.toContain('Internal')
})

it('splits off a declaration with the types that only it leads to', () => {
  const { own } = splitOff(
    'job',
    declarations.concat({ ...declarations.find(({ name }) => name === 'Job')!, name: 'Other', code: ['Rate'] }),
  )
  expect(own.map(({ name }) => name)).toEqual(['Base', 'job', 'Job', 'JobOptions', 'WorkerPool'])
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
