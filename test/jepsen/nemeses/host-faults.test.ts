import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { block } from '../../../jepsen-lite/nemeses/hosts/block.ts'
import { join } from '../../../jepsen-lite/nemeses/hosts/join.ts'
import { leak } from '../../../jepsen-lite/nemeses/hosts/leak.ts'
import { restart } from '../../../jepsen-lite/nemeses/hosts/restart.ts'
import { seeded } from '../../../jepsen-lite/random.ts'
import { realDiskFolder } from '../../support/place.ts'
import { RecordedTarget } from './recorded-target.ts'

it.each([block, leak, restart])('$name has an effect only on a host that runs', async (nemesis) => {
  const problemOn = async (target: RecordedTarget) =>
    nemesis.checkEffect((await nemesis.draw(seeded(1), target.nodes).begin(target)).done)
  const [up, down] = [new RecordedTarget(1), new RecordedTarget(1)]
  up.hostAnswers.push({ bytes: 1 })
  down.down.add('n1')
  expect([await problemOn(up), await problemOn(down)]).toEqual([undefined, expect.stringMatching(/^no host/)])
})

it('join empties a directory only after the cluster has let its node leave', async () => {
  const target = new RecordedTarget(1)
  target.dataDirectory = realDiskFolder()
  onTestFinished(() => rmSync(target.dataDirectory, { recursive: true }))
  writeFileSync(path.join(target.dataDir(), 'log'), '')
  target.hostAnswers.push({ error: 'Precondition: the quorum would be at risk' })
  const fault = join.draw(seeded(1), target.nodes)
  await fault.begin(target)
  expect(target.calls.filter((call) => /^(leave|work|configure)/.test(call))).toEqual([
    'leave n1',
    'leave n1',
    'work on n1',
    'configure n1 to join',
  ])
  expect(readdirSync(target.dataDir())).toEqual([])
  expect(join.checkEffect((await fault.end(target)).done)).toBeUndefined()
  expect(target.isRunning('n1')).toBe(true)
})

it('join spares a cluster that may lose no further node', async () => {
  const target = new RecordedTarget(3)
  target.allowsDamage = false
  const fault = join.draw(seeded(1), target.nodes)
  await fault.begin(target)
  expect(join.checkEffect((await fault.end(target)).done)).toBe('no member has left and joined')
  expect(target.calls.filter((call) => call.startsWith('leave'))).toEqual([])
})
