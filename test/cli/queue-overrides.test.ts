/** Tests what `meshmq queue declare` says under an operator's override. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runCli } from './run-cli.ts'

it('names an override that wins over a declared setting', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const declare = (setting: string) => runCli(['queue', 'declare', 'mail.out', setting, '-s', mesh.url('n1')])
  await (await mesh.client('n1')).admin.setQueues('mail.*', { ttlMs: 2_000 })
  expect(await declare('ttlMs=7d')).toMatchObject({ code: 0, stderr: expect.stringContaining('so ttlMs is 2000') })
  expect(await declare('maxAttempts=3')).toMatchObject({ code: 0, stderr: '' })
})

it('names the pattern whose override remains after an unset', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const client = await mesh.client('n1')
  await client.queue('mail.out').declare()
  for (const name of ['mail.out', 'mail.*', '#']) await client.admin.setQueues(name, { ttlMs: 2_000 })
  const unset = (name: string) => runCli(['queue', 'unset', name, '-s', mesh.url('n1')])
  expect((await unset('mail.out')).stderr).toContain("override for 'mail.*' wins, so ttlMs is 2000")
  expect(await unset('mail.*')).toMatchObject({ code: 0, stderr: '' })
})
