/** Tests that commands share their flags and words, and still accept the earlier ones. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runCli } from './run-cli.ts'

async function start() {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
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
    ['--max-age 7', 'needs a unit, as in 7d'],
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

it('a flag for a boolean setting needs no value', async () => {
  const { cli, client } = await start()
  await cli('queue declare q --single-active --durable true')
  expect(await client.queue('q').stats()).toMatchObject({ singleActive: true })
})

it('queue send takes --dedup-until and --debounce', async () => {
  const { cli, client } = await start()
  await client.queue('q').declare()
  const { id } = await client.queue('q').send(1, { dedupId: 'a', debounce: true })
  expect((await cli('queue send q 2 --dedup-id a --debounce')).stdout).toContain(`in place of ${id}\n`)
  await cli('queue send q 3 --dedup-id b --dedup-until ended')
  expect((await client.queue('q').send(4, { dedupId: 'b' })).duplicate).toBe(true)
  await client.queue('q').purge()
  expect((await client.queue('q').send(4, { dedupId: 'b' })).duplicate).toBeUndefined()
})

it('job takes --dedup-id, like message', async () => {
  const { cli, client } = await start()
  await client.queue('q').declare({ results: { ttlMs: 3_600_000 } })
  const { id } = await client.flow({ queue: 'q', body: 1, dedupId: 'july', children: [{ queue: 'q', body: 2 }] })
  expect((await cli('job flow q --dedup-id july')).stdout).toContain(`${id}  q  blocked`)
  await client.queue('q').consume(() => 7)
  expect(JSON.parse((await cli('job result q --dedup-id july --json')).stdout)).toEqual({ dedupId: 'july', result: 7 })
  for (const command of ['status', 'show'])
    expect((await cli(`job ${command} q --dedup-id july`)).stdout).toContain('state: completed')
})

it("a duplicate append and a group's message show their offsets", async () => {
  const { cli, client } = await start()
  await client.stream('s').declare({ retention: 'forever' })
  await client.stream('s').group('g').declare()
  const { id } = await client.stream('s').append('a', 1, { dedupId: 'd' })
  expect((await cli('stream append s a 1 --dedup-id d')).stdout).toBe(`published before as ${id} at 0:0\n`)
  expect(JSON.parse((await cli('queue receive s.g --json')).stdout)).toMatchObject({ partition: 0, offset: 0 })
})
