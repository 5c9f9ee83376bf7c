import { expect, it } from 'vitest'
import { PeerClocks } from '../../node/peers/peer-clocks.ts'

function aheadOf(...clocks: readonly number[]): number | undefined {
  const own = new PeerClocks(
    () => 1_000_000,
    () => 0,
  )
  for (const clock of clocks) own.onPing({}, `clock ${clock}`)
  return own.aheadMs
}

it('knows nothing before a peer has sent its time, and nothing from pings without a time', () => {
  const clocks = new PeerClocks(
    () => 1_000_000,
    () => 0,
  )
  for (const text of ['', 'clock', 'clock x', 'clock 1e9', '\u0001\u0002']) clocks.onPing({}, text)
  expect(clocks.aheadMs).toBeUndefined()
})

it('reports the skew on the node whose clock is wrong, and not on the others', () => {
  const [right, wrong] = [1_000_000, 940_000]
  expect(aheadOf(right, right + 20)).toBe(0)
  expect(aheadOf(right, wrong)).toBe(0)
  expect(aheadOf(wrong, wrong)).toBe(60_000)
  expect(aheadOf(wrong)).toBe(60_000)
  expect(aheadOf(1_030_000, 1_030_010)).toBe(-30_000)
})

it('does not mistake a delayed ping for a wrong clock', () => {
  let now = 1_000_000
  const clocks = new PeerClocks(
    () => now,
    () => now - 77,
  )
  const socket = {}
  clocks.onPing(socket, 'clock 1000000')
  now += 9_000
  clocks.onPing(socket, 'clock 1001000')
  expect(clocks.aheadMs).toBe(0)
})
