/** The process of one role: `main.ts ROLE PARAMS-AS-JSON`. The benchmark controls it over the IPC channel. */

import { listeners } from '../listeners/role.ts'
import { serviceCaller, serviceInstance } from '../services/roles.ts'
import { backlogReader } from './backlog-reader.ts'
import { closedLoop } from './closed-loop.ts'
import { consumer } from './consumer.ts'
import { failingConsumer } from './failing-consumer.ts'
import { failoverPublisher } from './failover-publisher.ts'
import type { ClientSample } from './interval.ts'
import { pacedConsumer } from './paced-consumer.ts'
import { pacedPublisher } from './paced-publisher.ts'
import { publisher } from './publisher.ts'
import { replayer } from './replayer.ts'
import { requester } from './requester.ts'
import { responder } from './responder.ts'
import type { RoleControl } from './role.ts'
import type { Role, RoleName } from './roles.ts'
import { sliceRunner } from './slice-runner.ts'

const roles: { readonly [K in RoleName]: Role<K> } = {
  publisher,
  consumer,
  failingConsumer,
  closedLoop,
  requester,
  responder,
  serviceCaller,
  serviceInstance,
  listeners,
  sliceRunner,
  failoverPublisher,
  pacedPublisher,
  pacedConsumer,
  backlogReader,
  replayer,
}

/** Messages of the IPC channel. */
export type FromRole =
  | { readonly ready: true }
  | { readonly sample: ClientSample }
  | { readonly slice: object }
  | { readonly result: unknown }
  | { readonly error: string }
export type ToRole = 'go' | 'stop' | 'sample' | 'slice'

function send(message: FromRole): Promise<void> {
  return new Promise((resolve) => process.send!(message, () => resolve()))
}

function roleControl(): RoleControl {
  const received = (wanted: ToRole) =>
    new Promise<void>((resolve) => {
      process.on('message', (message) => {
        if (message === wanted) resolve()
      })
    })
  const sampled = (take: () => ClientSample) => {
    process.on('message', (message) => {
      if (message === 'sample') void send({ sample: take() })
    })
  }
  const onSlice = (take: () => Promise<object>) => {
    process.on('message', (message) => {
      if (message === 'slice') void take().then((slice) => send({ slice }))
    })
  }
  return { ready: () => void send({ ready: true }), go: received('go'), stop: received('stop'), sampled, onSlice }
}

async function main(): Promise<void> {
  const [name, params] = process.argv.slice(2)
  // Exit when the benchmark's main process is gone.
  process.once('disconnect', () => process.exit(1))
  try {
    const role = roles[name as RoleName] as Role<RoleName>
    await send({ result: await role(JSON.parse(params!), roleControl()) })
    process.exit(0)
  } catch (error) {
    await send({ error: String((error as Error).stack ?? error) })
    process.exit(1)
  }
}

void main()
