/**
 * Measures the live memory that a whole node needs for each connection, dead letter and unacknowledged delivery:
 * `npm run bench -- node-memory`. Each load gets a node in a process of its own. An argument chooses the loads whose names
 * contain it.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Memory } from '../backlog/meters.ts'
import { type Load, loads, type Ports } from './loads.ts'

async function measure({ count, prepare, add }: Load): Promise<Memory> {
  const dataDir = mkdtempSync(join(tmpdir(), 'meshmq-memory-'))
  const node = fork(new URL('node.ts', import.meta.url), [dataDir])
  const memory = async () => {
    node.send('measure')
    return (await once(node, 'message'))[0] as Memory
  }
  try {
    const [ports] = (await once(node, 'message')) as [Ports]
    await prepare?.(ports, count)
    const before = await memory()
    await add(ports, count)
    const after = await memory()
    return { heap: (after.heap - before.heap) / count, buffers: (after.buffers - before.buffers) / count }
  } finally {
    node.kill('SIGKILL')
    await once(node, 'exit')
    rmSync(dataDir, { recursive: true })
  }
}

console.log('| For each | Heap, bytes | Typed arrays, bytes |\n|---|--:|--:|')
for (const [name, load] of Object.entries(loads)) {
  if (!name.includes(process.argv[2] ?? '')) continue
  const { heap, buffers } = await measure(load)
  console.log(`| ${name} | ${Math.round(heap)} | ${Math.round(buffers)} |`)
}
process.exit()
