import { expect, it } from 'vitest'
import { RefusedOrigins } from '../../node/listeners/refused-origins.ts'

function refusing() {
  const lines: unknown[] = []
  const time = { nowMs: 5 }
  const warn = (message: string, fields: unknown) => void lines.push([message.includes('`origins`'), fields])
  const refused = new RefusedOrigins({ debug() {}, info() {}, warn, error() {} }, () => time.nowMs)
  return { lines, time, refused }
}

it('a rejected origin is logged once a minute, with its attempts and the option that allows it', () => {
  const { lines, time, refused } = refusing()
  for (let i = 0; i < 500; i++) refused.add('https://shop.example')
  refused.add('https://other.example')
  expect(lines).toEqual([
    [true, { origin: 'https://shop.example', times: 1 }],
    [true, { origin: 'https://other.example', times: 1 }],
  ])
  time.nowMs += 60_000
  refused.add('https://shop.example')
  expect(lines.at(-1)).toEqual([true, { origin: 'https://shop.example', times: 500 }])
})

it('invented origins fill neither the memory nor the log', () => {
  const { lines, time, refused } = refusing()
  for (let i = 0; i < 10_000; i++) refused.add(`https://${i}.example/${'x'.repeat(1_000)}`)
  expect(lines).toHaveLength(100)
  for (const line of lines) expect(JSON.stringify(line).length).toBeLessThan(400)
  time.nowMs += 60_000
  refused.add('https://shop.example')
  expect(lines).toHaveLength(101)
})
