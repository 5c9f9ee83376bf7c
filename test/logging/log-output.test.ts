import { describe, expect, it } from 'vitest'
import { LogOutput } from '../../node/logging/log-output.ts'

const describeLoss = (lines: number, why: string) => `lost ${lines}: ${why}\n`

function failure(code: string): Error {
  return Object.assign(new Error(code), { code })
}

/** An output with capacity for `capacity` bytes, which fails with `code` when it has none. */
class FakeOutput {
  text = ''
  capacity = Number.POSITIVE_INFINITY
  code = 'EAGAIN'
  readonly failures: string[] = []
  readonly timers: (() => void)[] = []
  readonly output = new LogOutput({
    write: (bytes) => {
      if (this.capacity === 0) throw failure(this.code)
      const taken = bytes.subarray(0, this.capacity)
      this.capacity -= taken.length
      this.text += Buffer.from(taken)
      return taken.length
    },
    later: (_ms, callback) => void this.timers.push(callback),
    onFailure: (why) => void this.failures.push(why),
  })

  line(text: string): void {
    this.output.write(`${text}\n`, describeLoss)
  }

  /** Runs the timers of the next try. */
  tick(): void {
    for (const timer of this.timers.splice(0)) timer()
  }
}

describe('the output of log lines', () => {
  it('writes a line at once', () => {
    const fake = new FakeOutput()
    fake.line('a')
    expect(fake.text).toBe('a\n')
  })

  it('buffers lines for a reader that pauses, and writes them whole and in order', () => {
    const fake = new FakeOutput()
    fake.capacity = 3
    for (const text of ['one', 'two', 'three']) fake.line(text)
    expect(fake.text).toBe('one')
    fake.capacity = 2
    fake.tick()
    expect(fake.text).toBe('one\nt')
    fake.capacity = 100
    fake.tick()
    expect(fake.text).toBe('one\ntwo\nthree\n')
  })

  it('buffers a bounded number of bytes, and reports how many lines were lost in their place', () => {
    const fake = new FakeOutput()
    fake.capacity = 0
    const long = 'x'.repeat(1023)
    for (let i = 0; i < 1030; i++) fake.line(long)
    fake.capacity = Number.POSITIVE_INFINITY
    fake.tick()
    fake.line('later')
    const lines = fake.text.trimEnd().split('\n')
    expect(lines).toHaveLength(1024 + 2)
    expect(lines.slice(-2)).toEqual(['lost 6: the reader was blocked', 'later'])
    expect(fake.failures).toEqual([])
  })

  it.each(['ENOSPC', 'EPIPE', 'EIO'])('drops lines after %s, and counts them until the output is back', (code) => {
    const fake = new FakeOutput()
    fake.code = code
    fake.capacity = 4
    for (const text of ['one', 'two', 'three']) fake.line(text)
    fake.tick()
    fake.tick()
    expect(fake.failures).toEqual([code])
    fake.capacity = Number.POSITIVE_INFINITY
    fake.line('four')
    expect(fake.text).toBe(`one\nlost 2: ${code}\nfour\n`)
  })

  it('reports lost lines even if no further line comes', () => {
    const fake = new FakeOutput()
    fake.code = 'ENOSPC'
    fake.capacity = 0
    fake.line('one')
    fake.capacity = 100
    fake.tick()
    expect(fake.text).toBe('lost 1: ENOSPC\n')
  })

  it('begins a new line after one that was cut off, and counts that one as lost', () => {
    const fake = new FakeOutput()
    fake.code = 'ENOSPC'
    fake.capacity = 2
    fake.line('one')
    fake.capacity = 100
    fake.line('two')
    expect(fake.text).toBe('on\nlost 1: ENOSPC\ntwo\n')
  })

  it('reports each time that the output has failed', () => {
    const fake = new FakeOutput()
    fake.code = 'ENOSPC'
    for (let i = 0; i < 2; i++) {
      fake.capacity = 0
      fake.line('one')
      fake.capacity = 100
      fake.tick()
    }
    expect(fake.failures).toEqual(['ENOSPC', 'ENOSPC'])
  })
})
