import { constants, PerformanceObserver } from 'node:perf_hooks'
import { expect, it } from 'vitest'
import { FramePort, portEnds } from '../../node/thread/frame-port.ts'
import { PortSocket } from '../../node/thread/port-socket.ts'
import { eventually } from '../support/eventually.ts'

const MIB = 1024 * 1024

it("collects the young generation of the node's thread once for each 8 MiB from the host", async () => {
  const kinds: number[] = []
  const observer = new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind, flags } = entry.toJSON().detail
      if (flags & constants.NODE_PERFORMANCE_GC_FLAGS_FORCED) kinds.push(kind)
    }
  })
  observer.observe({ type: 'gc' })
  const [hosts, nodes] = portEnds()
  const [host, socket] = [new FramePort(hosts, () => {}), new PortSocket(nodes)]
  try {
    for (let i = 0; i < 16; i++) host.send(new Uint8Array(MIB))
    await eventually(() => expect(kinds).toHaveLength(2))
    // V8 turns one into a full collection if that is due anyway.
    expect(kinds).toContain(constants.NODE_PERFORMANCE_GC_MINOR)
  } finally {
    observer.disconnect()
    host.close()
    socket.close()
  }
})
