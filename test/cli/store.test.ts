/** Tests `meshmq store`, and the options of `meshmq stream` for keys. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runCli } from './run-cli.ts'

async function start() {
  const cluster = closeAfterTest(await LoopbackMesh.start({}, 1))
  const run = (line: string) => runCli(line.split(' '), { environment: { MESHMQ_SERVERS: cluster.url('n1') } })
  return { run, client: await cluster.client('n1') }
}

it('meshmq store writes, reads, lists and deletes', async () => {
  const { run, client } = await start()
  expect(await run('store declare s --max-keys 5')).toEqual({ code: 0, stdout: '', stderr: '' })
  expect(JSON.parse((await run('store set s a {"n":1} -j --ttl 1h --if-absent --json')).stdout)).toEqual({
    revision: 0,
  })
  expect(await client.store('s').get('a')).toMatchObject({ value: { n: 1 }, expiresAt: expect.any(Date) })
  const lines = ['get s a', 'keys s', 'ls', 'get s b', 'set s a 2 --if-absent', 'unset s a --if-revision 7']
  const conflict = { code: 1, stderr: expect.stringContaining('is at offset 0') }
  expect(await Promise.all(lines.map((line) => run(`store ${line}`)))).toMatchObject([
    { stdout: '{"n":1}\n' },
    { stdout: 'a\n' },
    { stdout: expect.stringMatching(/^s +1 +\d+ +5 +67108864$/m) },
    { code: 1, stderr: expect.stringContaining('has no value') },
    conflict,
    conflict,
  ])
  expect(await run('store rm s')).toMatchObject({ code: 2, stderr: expect.stringContaining('confirm with --yes') })
  await run('store rm s --yes')
  expect(await client.admin.streams()).toEqual([])
})

it('meshmq stream declares keys, and reads one of them', async () => {
  const { run, client } = await start()
  await Promise.all([
    run('stream declare log --forever --keys --max-keys 7'),
    run('stream declare last --latest --max-bytes 1KiB'),
  ])
  expect(await client.admin.streams()).toMatchObject([{ retention: 'latest', maxBytes: 1024 }, { maxKeys: 7 }])
  for (const key of ['a', 'b']) await client.stream('log').append('t', key, { key })
  expect((await run('stream read log --key b')).stdout).toBe('0:1 t b\n')
})
