import { expect, it } from 'vitest'
import { OriginGuard } from '../../node/listeners/origin-guard.ts'
import { silentLogger } from '../../node/logging/logger.ts'

const guard = new OriginGuard({
  advertise: undefined,
  id: 'n1',
  cluster: { n1: 'ws://n1.internal:7101', n2: 'ws://n2.internal:7101' },
  origins: ['https://app.example.com'],
  logger: silentLogger,
})

it.each([
  ['a page of this machine', 'http://localhost:3000', '10.0.0.5:7101', true],
  ['a listed page', 'https://app.example.com', '10.0.0.5:7101', true],
  ["the node's own page, opened by address", 'http://10.0.0.5:7101', '10.0.0.5:7101', true],
  ["the node's own page, opened by an IPv6 address", 'http://[2001:db8::5]:7101', '[2001:db8::5]:7101', true],
  ["the node's own page, opened by its name in the cluster", 'http://n1.internal:7101', 'n1.internal:7101', true],
  ['a page of another server', 'http://10.0.0.6:7101', '10.0.0.5:7101', false],
  ["a stranger's name that leads to the node", 'http://stranger.example:7101', 'stranger.example:7101', false],
])('the origin guard handles %s', (_, origin, host, isAccepted) => {
  expect(guard.accepts(origin, host)).toBe(isAccepted)
})
