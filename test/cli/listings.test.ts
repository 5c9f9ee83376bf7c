/** Tests listings that are longer than one answer of a node. */
import { expect, it } from 'vitest'
import { tableLines } from '../../node/cli/io/table.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { runCli } from './run-cli.ts'

it('lists queues and exchanges with megabytes of bindings, and sets overrides', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const cli = (...args: string[]) => runCli(args, { environment: { MESHMQ_SERVERS: mesh.url('n1') } })
  const counts = { a: 1, b: 900, c: 1 }
  const values = JSON.stringify(Object.fromEntries(Array.from({ length: 90 }, (_, n) => [`${n}`.padEnd(36, 'h'), 1])))
  const queues = Object.entries(counts).map(([name, length]) => ({
    queue: name,
    boundTo: Array.from({ length }, (_, n) => ({ exchange: name, key: `${n}`, arguments: values })),
  }))
  const exchanges = queues.map(({ queue }) => ({ exchange: queue, kind: 'direct' as const }))
  await (await mesh.client('n1')).admin.importDefinitions({ exchanges, queues })

  const sizes = async (noun: string, field: string) => {
    const rows: Record<string, string>[] = JSON.parse((await cli(noun, 'ls', '--json')).stdout)
    return rows.filter((row) => row[noun]! in counts).map((row) => [row[noun], row[field]!.length])
  }
  expect(await sizes('queue', 'boundTo')).toEqual(Object.entries(counts))
  expect(await sizes('exchange', 'bindings')).toEqual(Object.entries(counts))
  expect(await cli('queue', 'set', 'a', 'maxAttempts=3')).toEqual({ code: 0, stdout: '', stderr: '' })
})

it('does not pad thousands of rows to a cell of a megabyte', () => {
  const rows = [['w'.repeat(1e6), 1], ...Array.from({ length: 1000 }, () => ['a', 2])]
  expect(tableLines(['A', 'B'], rows)[2]!.length).toBe(259)
})

it('warns in scripts too of a header that is split at its value', async () => {
  const { stderr } = await runCli(['pub', '-H', 'Authorization: Basic YQ=='])
  expect(stderr).toContain("write 'Authorization=Basic YQ=='")
})
