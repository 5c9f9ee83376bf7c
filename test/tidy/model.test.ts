import { readdirSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { checkModelImports } from './model.ts'
import { readText, sourcesOf } from './sources.ts'

describe('the model of the queue machine', () => {
  it('runs no code of the product', () => {
    const names = readdirSync(new URL('../queue', import.meta.url)).filter((name) => name.startsWith('model'))
    expect(names).toContain('model.ts')
    const texts = names.map((name) => [`test/queue/${name}`, readText(`test/queue/${name}`)])
    expect(checkModelImports(sourcesOf(Object.fromEntries(texts)))).toEqual([])
  })
})

describe('the check of the model', () => {
  const check = (text: string) => checkModelImports(sourcesOf({ 'test/queue/model-x.ts': text }))

  it.each([
    "import type { Effect } from '../../node/queue/index.ts'",
    "import { type SettleItem, SettleOutcome } from '../../wire/settle-frame.ts'",
    "import { matches } from './model-state.ts'",
  ])('accepts %s', (text) => {
    expect(check(text)).toEqual([])
  })

  it.each([
    ["import { type Right, covers } from '../../wire/rights.ts'", 'covers from wire/rights.ts'],
    ["import * as names from '../../wire/names.ts'", '* from wire/names.ts'],
    ["export { retryPauseMs } from '../../node/queue/retry-pause.ts'", 'retryPauseMs from node/queue/retry-pause.ts'],
    ["const { limits } = await import('../../wire/limits.ts')", 'from wire/limits.ts'],
    ["import { encodeFrame } from './frames.ts'", 'encodeFrame from test/queue/frames.ts'],
  ])('refuses %s', (text, problem) => {
    expect(check(text)).toEqual([expect.stringContaining(problem)])
  })
})
