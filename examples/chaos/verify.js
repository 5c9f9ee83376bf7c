/** The check: every order that was placed is charged, and none twice. Exit code 1 makes the run invalid. */
import { setTimeout as sleep } from 'node:timers/promises'
import { read } from './files.js'

// The shop is still running, so take the orders so far, and give the billing a minute for them.
const placed = read('placed')
const uncharged = () => {
  const charged = new Set(read('charged'))
  return placed.filter((order) => !charged.has(order))
}
for (let tries = 0; tries < 600 && uncharged().length > 0; tries++) await sleep(100)

const problems = uncharged().map((order) => `order ${order} was never charged`)
const seen = new Set()
for (const order of read('charged')) {
  if (seen.has(order)) problems.push(`order ${order} was charged again`)
  seen.add(order)
}
if (placed.length === 0) problems.push('no order was placed')

console.log(problems.join('\n') || `each of ${placed.length} orders was charged once`)
process.exitCode = problems.length === 0 ? 0 : 1
