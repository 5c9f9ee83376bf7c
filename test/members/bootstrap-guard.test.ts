import { expect, it } from 'vitest'
import type { NodeConfig } from '../../node/config/config.ts'
import { BootstrapGuard } from '../../node/members/bootstrap-guard.ts'

it.for([5_000, 30_000])("Founders outwait a member's dial that hangs for %i ms", (handshakeTimeoutMs) => {
  let nowMs = 0
  const guard = new BootstrapGuard({
    clock: { now: () => nowMs, setTimer: () => () => {}, defer: queueMicrotask },
    config: {
      cluster: { n1: 'ws://a:1', n2: 'ws://b:1' },
      electionTimeoutMs: 600,
      handshakeTimeoutMs,
    } as unknown as NodeConfig,
    mesh: { connected: () => false },
    identity: { founded: false, markFounded: async () => {} },
    onFatal: expect.unreachable as never,
  })
  guard.onPeer({ node: 'n2' } as never)
  // The member dials again at most a second after its handshake has timed out.
  nowMs = handshakeTimeoutMs + 1_000
  expect(guard.allowsBootstrap).toBe(false)
  nowMs += 1_000
  expect(guard.allowsBootstrap).toBe(true)
})
