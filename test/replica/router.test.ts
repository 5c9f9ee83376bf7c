import { beforeEach, describe, expect, it } from 'vitest'
import type { Attachment } from '../../node/machine/index.ts'
import { Router } from '../../node/replica/router.ts'
import { LOG_HEADER_BYTES, viewOf } from '../../wire/frame.ts'

const frame = (name: string) => new TextEncoder().encode(name)
const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes)
const to: Attachment = { session: 1, node: 'n1', bootId: 1, epoch: 10 }

describe('the router', () => {
  let sent: string[]
  let full: boolean[]
  let router: Router

  beforeEach(() => {
    sent = []
    full = []
    router = new Router({
      own: 'n1',
      pendingBytesMax: 10,
      proposer: { gather: (bytes) => void sent.push(`n1 ${text(bytes)}`) },
      mesh: { forward: (leader, bytes) => void sent.push(`${leader} ${text(bytes)}`) },
      node: { gateway: { throttle: (isFull) => void full.push(isFull) } },
    })
    router.open(1, 10)
  })

  const taken = () => sent.splice(0)

  it('holds frames until there is a leader, then sends them in order', () => {
    router.submitCommand('started', frame('started'))
    router.submitSequenced(1, 2, frame('a'))
    router.submitSequenced(1, 5, frame('b'))
    expect(taken()).toEqual([])
    router.lead('n2')
    expect(taken()).toEqual(['n2 started', 'n2 a', 'n2 b'])
  })

  it('sends frames that are not applied yet again to a new leader, settles too', () => {
    router.lead('n2')
    router.submitSequenced(1, 2, frame('a'))
    router.submitSequenced(1, 5, frame('b'))
    router.submitSettle(1, 1, frame('s'))
    router.settleEffect({ type: 'confirm', to, upTo: 2 })
    taken()
    router.lead('n3')
    expect(taken()).toEqual(['n3 b', 'n3 s'])
  })

  it('sends the last frames of a client that has disconnected to a new leader before its detach', () => {
    router.submitSequenced(1, 2, frame('a'))
    router.submitCommand('detach 1 10', frame('detach'))
    router.lead('n2')
    expect(taken()).toEqual(['n2 a', 'n2 detach'])
  })

  it('drops frames after a confirm, a control outcome, a settled notice or `done`', () => {
    router.lead('n2')
    router.submitSequenced(1, 2, frame('a'))
    router.submitSequenced(1, 3, frame('c'))
    router.submitSettle(1, 7, frame('s'))
    router.submitCommand('nonce 1', frame('n'))
    router.settleEffect({ type: 'confirm', to, upTo: 2 })
    router.settleEffect({ type: 'outcome', to, outcome: { sequence: 3 } })
    router.settleEffect({ type: 'settled', to, notice: { tag: 7, stale: [] } })
    router.done('nonce 1')
    taken()
    router.lead('n3')
    expect(taken()).toEqual([])
    expect(router.pendingBytes).toBe(0)
  })

  it('keeps a frame whose last message is not applied yet', () => {
    router.submitSequenced(1, 5, frame('b'))
    router.settleEffect({ type: 'confirm', to, upTo: 4 })
    router.lead('n2')
    expect(taken()).toEqual(['n2 b'])
  })

  it('ignores effects of another attachment of the session', () => {
    router.submitSequenced(1, 2, frame('a'))
    router.settleEffect({ type: 'confirm', to: { ...to, epoch: 9 }, upTo: 2 })
    router.lead('n2')
    expect(taken()).toEqual(['n2 a'])
  })

  it('sends frames again once after a gap, even if every later frame reports the gap', () => {
    router.lead('n2')
    router.submitSequenced(1, 1, frame('a'))
    router.submitSequenced(1, 2, frame('b'))
    router.submitSequenced(1, 3, frame('c'))
    taken()
    router.settleEffect({ type: 'gap', to, expected: 1 })
    router.settleEffect({ type: 'gap', to, expected: 1 })
    expect(taken()).toEqual(['n2 a', 'n2 b', 'n2 c'])
    router.settleEffect({ type: 'confirm', to, upTo: 1 })
    router.settleEffect({ type: 'gap', to, expected: 2 })
    expect(taken()).toEqual(['n2 b', 'n2 c'])
  })

  it('drops the frames after a late write, and takes frames again when the client resends', () => {
    const submit = (sequence: number) => {
      const bytes = new Uint8Array(LOG_HEADER_BYTES)
      bytes.set(frame(`${sequence}`))
      viewOf(bytes).setFloat64(24, sequence, true)
      router.submitSequenced(1, sequence, bytes)
    }
    for (const sequence of [1, 2, 3]) submit(sequence)
    router.settleEffect({ type: 'late', to, clockMs: 1 })
    router.settleEffect({ type: 'confirm', to, upTo: 1 })
    submit(4)
    expect(router.pendingBytes).toBe(0)
    for (const sequence of [2, 3, 4]) submit(sequence)
    router.lead('n2')
    expect(taken().map((each) => each.slice(0, 4))).toEqual(['n2 2', 'n2 3', 'n2 4'])
  })

  it('sends a frame again that two checks in a row find at the head', () => {
    router.lead('n2')
    router.submitSequenced(1, 1, frame('a'))
    router.submitSequenced(1, 2, frame('b'))
    router.resendStalled()
    taken()
    router.settleEffect({ type: 'confirm', to, upTo: 1 })
    router.resendStalled()
    expect(taken()).toEqual([])
    router.resendStalled()
    expect(taken()).toEqual(['n2 b'])
  })

  /** Returns the frames that each of `count` checks sends. */
  const checks = (count: number) =>
    Array.from({ length: count }, () => {
      router.resendStalled()
      return taken()
        .map((each) => each.slice('n2 '.length))
        .join(' ')
    })

  it('sends only the first and last frames again if nothing moves, after 1, 2, 4, 8, then every 16 checks', () => {
    router.lead('n2')
    for (let i = 1; i <= 5; i++) router.submitSequenced(1, i, frame(`p${i}`))
    for (let i = 1; i <= 4; i++) router.submitSettle(1, i, frame(`s${i}`))
    router.submitCommand('started', frame('started'))
    taken()
    const sent = checks(64).map((what, check) => [check, what] as const)
    const ends = 'started p1 p5 s1 s4'
    expect(sent.filter(([, what]) => what !== '')).toEqual([1, 3, 7, 15, 31, 47, 63].map((check) => [check, ends]))
  })

  it('resets its backoff when the first frame has moved or there is a new leader', () => {
    router.lead('n2')
    router.submitSequenced(1, 1, frame('a'))
    router.submitSequenced(1, 2, frame('b'))
    router.submitCommand('started', frame('x'))
    taken()
    checks(4)
    router.settleEffect({ type: 'confirm', to, upTo: 1 })
    expect(checks(3)).toEqual(['', 'b', ''])
    router.lead('n2')
    taken()
    expect(checks(2)).toEqual(['', 'x b'])
  })

  it('sends a large frame again later than a small one, since it takes longer to transmit', () => {
    router.lead('n2')
    router.submitSequenced(1, 1, new Uint8Array(16 * 1024 * 1024))
    taken()
    expect(checks(12).findIndex((what) => what !== '')).toBe(9)
  })

  it('does not send a command again that is newer than the last check', () => {
    router.lead('n2')
    router.submitCommand('nonce 1', frame('x'))
    router.resendStalled()
    router.submitCommand('nonce 2', frame('y'))
    taken()
    expect(checks(2)).toEqual(['x', 'y'])
  })

  it('sends frames again for the same gap after a check has found that nothing moved', () => {
    router.lead('n2')
    for (const [i, name] of ['a', 'b', 'c', 'd'].entries()) router.submitSequenced(1, i + 1, frame(name))
    router.settleEffect({ type: 'gap', to, expected: 1 })
    taken()
    expect(checks(2)).toEqual(['', 'a d'])
    router.settleEffect({ type: 'confirm', to, upTo: 1 })
    router.settleEffect({ type: 'gap', to, expected: 2 })
    router.settleEffect({ type: 'gap', to, expected: 2 })
    expect(taken()).toEqual(['n2 b', 'n2 c', 'n2 d'])
  })

  it('sends settles again, once, if a later one has overtaken them', () => {
    router.lead('n2')
    for (let tag = 1; tag <= 4; tag++) router.submitSettle(1, tag, frame(`s${tag}`))
    taken()
    const settled = (tag: number) => router.settleEffect({ type: 'settled', to, notice: { tag, stale: [] } })
    settled(1)
    expect(taken()).toEqual([])
    settled(3)
    expect(taken()).toEqual(['n2 s2'])
    settled(4)
    expect(taken()).toEqual([])
    router.submitSettle(1, 5, frame('s5'))
    taken()
    settled(5)
    expect(taken()).toEqual(['n2 s2'])
    settled(2)
    expect(router.pendingBytes).toBe(0)
  })

  it('drops the frames of a session that was closed or has moved', () => {
    router.submitSequenced(1, 1, frame('a'))
    router.open(1, 11)
    router.submitSequenced(1, 2, frame('b'))
    router.lead('n2')
    expect(taken()).toEqual(['n2 b'])
    router.close(1)
    router.submitSequenced(1, 3, frame('late'))
    expect(router.pendingBytes).toBe(0)
  })

  it('reports when it is full, and when it is only half full again', () => {
    router.submitSequenced(1, 1, frame('12345678'))
    expect(full).toEqual([])
    router.submitSequenced(1, 2, frame('9012'))
    expect(full).toEqual([true])
    router.settleEffect({ type: 'confirm', to, upTo: 1 })
    expect(full).toEqual([true, false])
    expect(router.pendingBytes).toBe(4)
  })
})
