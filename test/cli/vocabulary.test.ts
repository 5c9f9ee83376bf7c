/** Tests that commands share their flags and words, and still accept the earlier ones. */
import { expect, it } from 'vitest'
import { TestMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runCli } from './run-cli.ts'

async function start() {
  const mesh = closeAfterTest(await TestMesh.start({}, 1))
  const cli = (line: string) => runCli(line.split(' '), { environment: { MESHMQ_SERVERS: mesh.url('n1') } })
  return { cli, client: await mesh.client('n1') }
}

it('queue declare takes the flags of stream declare, and a flag for each setting', async () => {
  const { cli, client } = await start()
  const flags = '--bind a.# --bind b --max-age 1h --max-bytes 1MiB --max-count 7'
  expect(await cli(`stream declare s ${flags}`)).toMatchObject({ code: 0 })
  expect(await cli(`queue declare q ${flags} --overflow reject --max-attempts 3 singleActive=true`)).toMatchObject({
    code: 0,
  })
  expect(await client.queue('q').stats()).toMatchObject({
    bindings: ['a.#', 'b'],
    ttlMs: 3_600_000,
    maxBytes: 2 ** 20,
    maxLength: 7,
    maxAttempts: 3,
    singleActive: true,
  })
  for (const [wrong, error] of [
    ['--max-age 1h ttlMs=2h', 'ttlMs is given twice'],
    ['--max-count 7', 'overflow'],
    ['--max-age soon', 'duration'],
    ['--bind=', 'pattern'],
  ])
    expect((await cli(`queue declare wrong ${wrong}`)).stderr).toContain(error)
  await expect(client.queue('wrong').stats()).rejects.toMatchObject({ code: 'NotFound' })
})

it('tables say "in flight", while --sort and JSON keep "unsettled"', async () => {
  const { cli, client } = await start()
  for (const name of ['a', 'b']) await client.queue(name).declare()
  await client.queue('b').sendBatch([{ body: 'held' }, { body: 'older' }, { body: 'newer' }])
  await client.queue('b').receive({ visibilityTimeoutMs: 3_600_000 })
  for (const sort of ['in-flight', 'unsettled']) {
    expect((await cli(`top --once --sort ${sort}`)).stdout).toMatch(/by in-flight.*IN-FLIGHT[^\n]*\nb +2 +1 /s)
    expect(JSON.parse((await cli(`connections --json --sort ${sort}`)).stdout)[0]).toMatchObject({ unsettled: 1 })
  }
  expect((await cli('top --sort nothing')).stderr).toContain('ready, in-flight')
  expect((await cli('message ls b --newest-first')).stdout).toMatch(/newer.*older/s)
})
