/** The runner's side of the requests with which faults make a host misbehave, or its node leave. */
import type { ChildProcess } from 'node:child_process'
import type { HostAnswer, HostRequest } from '../nemesis.ts'

/** These messages share the channel with those of the clients (workers/protocol.ts). */
export type ToHost = { readonly type: 'ask'; readonly call: number; readonly request: HostRequest }
export type FromHost = { readonly type: 'answer'; readonly call: number; readonly answer: HostAnswer }

let calls = 0

/** Resolves with undefined if the host is down, or ends before it answers. */
export function askHost(child: ChildProcess | undefined, request: HostRequest): Promise<HostAnswer | undefined> {
  return new Promise((resolve) => {
    if (child?.connected !== true) return resolve(undefined)
    const call = ++calls
    const end = (answer?: HostAnswer) => {
      child.off('message', onMessage).off('disconnect', end)
      resolve(answer)
    }
    const onMessage = (message: FromHost) => {
      if (message.type === 'answer' && message.call === call) end(message.answer)
    }
    child.on('message', onMessage).once('disconnect', end)
    // Sending fails only if the host is exiting, which closes the channel.
    child.send({ type: 'ask', call, request } satisfies ToHost, () => {})
  })
}
