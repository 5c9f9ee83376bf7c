/** The queue machine alone: publish, deliver and settle, in frames of 100 messages. */
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { FRAME_MESSAGES, MachineDriver } from '../../machine-driver.ts'
import type { Workload } from './workload.ts'

type AttributesOf = (message: number) => MessageAttributes

const TOPIC = 'orders.created'

/** Each queue has a consumer for each of the priorities. */
export function machineWorkload(queues: number, attributesOf?: AttributesOf, priorities = [0]): Workload {
  return { messages: 20_000, start: () => startMachine(queues, attributesOf, priorities) }
}

function startMachine(queues: number, attributesOf: AttributesOf | undefined, priorities: readonly number[]) {
  const driver = new MachineDriver()
  for (let i = 0; i < queues; i++) {
    const queue = `q${i}`
    driver.control({ type: 'declareQueue', queue })
    driver.control({ type: 'bind', queue, pattern: 'orders.*' })
    for (const priority of priorities) {
      driver.control({ type: 'consume', queue, prefetch: 1000, visibilityTimeoutMs: 30_000, priority })
    }
  }
  return {
    prepare: (messages: number) => {
      const frames = Array.from({ length: messages / FRAME_MESSAGES }, () => driver.publishEntry(TOPIC, attributesOf))
      return () => {
        for (const frame of frames) driver.applyAndSettle(frame)
      }
    },
  }
}
