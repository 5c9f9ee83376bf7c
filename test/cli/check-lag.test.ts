// @isolated
/** Tests the age of messages that were stamped while the wall clock was ahead, which `check lag` and the metrics report. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { metricOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { runCli } from './run-cli.ts'

const YEARS_MS = 2 * 365 * 24 * 3_600_000

let mesh: LoopbackMesh
let aheadMs = 0

beforeEach(async () => {
  const trueNow = Date.now
  aheadMs = YEARS_MS
  vi.spyOn(Date, 'now').mockImplementation(() => trueNow() + aheadMs)
  mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
})

afterEach(() => vi.restoreAllMocks())

async function lagIsCritical(queue: string): Promise<void> {
  const args = ['check', 'lag', queue, '--warning', '1', '--critical', '1', '--server', mesh.url('n1')]
  const { stdout } = await eventually(async () => {
    const result = await runCli(args)
    return result.code === 2 && result
  })
  expect(stdout).toMatch(/^CRITICAL: .* \| age=\d{1,3}s;1;1\n$/)
}

it('A message with a timestamp in the future ages, also after a restart and while the cluster is idle', async () => {
  const client = await mesh.client('n1')
  await client.queue('jobs').declare()
  await client.queue('jobs').send('ahead')
  await client.close()
  await mesh.stopNode('n1')
  aheadMs = 0
  await mesh.startNode('n1')
  await mesh.ready()
  // A scrape, unlike the session of a command, adds no entry to the log.
  const age = () => metricOf(mesh.url('n1'), 'meshmq_queue_oldest_message_age_seconds')
  const first = await age()
  await eventually(async () => (await age()) >= first + 2)
  await lagIsCritical('jobs')
})

it('A dead letter with a timestamp in the future ages', async () => {
  const jobs = (await mesh.client('n1')).queue('jobs')
  await jobs.declare()
  await jobs.send('ahead')
  await (await jobs.receive())[0]!.reject()
  aheadMs = 0
  await lagIsCritical('meshmq.dead-letters')
})
