// @isolated
import { GCProfiler } from 'node:v8'
import { expect, it } from 'vitest'
import { loadCollector } from '../../node/memory/process-heap.ts'
import { FramePort, portEnds } from '../../node/thread/frame-port.ts'
import { PortSocket } from '../../node/thread/port-socket.ts'
import { eventually } from '../support/eventually.ts'

const MIB = 1024 * 1024

it("collects the young generation of the node's thread once for each 8 MiB from the host", async () => {
  const [hosts, nodes] = portEnds()
  const [host, socket] = [new FramePort(hosts, () => {}), new PortSocket(nodes)]
  /** The frames of a batch are read without a pause, so nothing else allocates between two of them. */
  const collections: number[] = []
  let profiler: GCProfiler | undefined
  socket.receive = () => {
    collections.push(profiler?.stop().statistics.length ?? 0)
    profiler = new GCProfiler()
    profiler.start()
  }
  // V8 puts off collections of the young generation while it marks the old one, so a full collection ends that first.
  loadCollector()()
  try {
    for (let i = 0; i < 16; i++) host.send(new Uint8Array(MIB))
    await eventually(() => expect(collections).toHaveLength(16))
    const afterMib = collections.flatMap((count, i) => (count > 0 ? [i + 1] : []))
    expect(afterMib).toEqual(expect.arrayContaining([8, 16]))
    // V8 may make one of its own meanwhile.
    expect(afterMib.length).toBeLessThan(5)
  } finally {
    profiler?.stop()
    host.close()
    socket.close()
  }
})
