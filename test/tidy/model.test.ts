import { readdirSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { checkModelImports } from './model.ts'
import { readText, sourcesOf } from './sources.ts'

describe('the model of the state machine', () => {
  it('runs no code of the product', () => {
    const names = readdirSync(new URL('../machine/model', import.meta.url))
    expect(names).toContain('model.ts')
    const texts = names.map((name) => [`test/machine/model/${name}`, readText(`test/machine/model/${name}`)])
    expect(checkModelImports(sourcesOf(Object.fromEntries(texts)))).toEqual([])
  })
})

describe('the check of the model', () => {
  const check = (text: string) => checkModelImports(sourcesOf({ 'test/machine/model/x.ts': text }))

  it.each([
    "import type { Effect } from '../../../node/machine/index.ts'",
    "import { type SettleItem, SettleOutcome } from '../../../wire/frames/settle.ts'",
    "import { matches } from './state.ts'",
  ])('accepts %s', (text) => {
    expect(check(text)).toEqual([])
  })

  it.each([
    [
      "import { type ObjectKind, covers } from '../../../wire/model/permissions/patterns.ts'",
      'covers from wire/model/permissions/patterns.ts',
    ],
    ["import * as names from '../../../wire/model/names.ts'", '* from wire/model/names.ts'],
    [
      "export { retryBackoffMs } from '../../../node/machine/base/backoff.ts'",
      'retryBackoffMs from node/machine/base/backoff.ts',
    ],
    ["const { limits } = await import('../../../wire/limits.ts')", 'from wire/limits.ts'],
    ["import { encodeFrame } from '../support/frames.ts'", 'encodeFrame from test/machine/support/frames.ts'],
  ])('rejects %s', (text, problem) => {
    expect(check(text)).toEqual([expect.stringContaining(problem)])
  })
})
