import { describe, expect, it } from 'vitest'
import { CommandItem } from '../../../client/publish/pending-items.ts'

describe('a pending command', () => {
  it('rejects if its onResult throws, so that its caller does not hang', async () => {
    const failure = new Error('cannot use the result')
    const item = new CommandItem({ type: 'listen', pattern: 'x' }, 0, 0, () => {
      throw failure
    })
    item.complete(1, undefined, { listener: 7 })
    expect(item.isOver).toBe(true)
    await expect(item.promise).rejects.toBe(failure)
  })
})
