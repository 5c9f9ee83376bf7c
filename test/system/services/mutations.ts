/** The mutations of requests, which the services and their callers must detect. */
import { type Mutation, mutate } from '../../simulation/mutation.ts'

export const serviceMutations: readonly Mutation[] = [
  mutate('end a broken stream without its error', 'a stream ends whole or with an error', [
    'client/request/chunk-receiver.ts',
    '      this.#failure = failure\n      this.#wake()\n',
    '      if (this.#received === 0) this.#failure = failure\n      this.#wake()\n',
  ]),
  mutate('go on with a stream after a gap', 'a stream has no gap or repeat', [
    'client/request/chunk-receiver.ts',
    '    if (first > this.#received) {\n',
    '    if (first > this.#received) this.#received = first\n    if (first > this.#received) {\n',
  ]),
  mutate('try another responder after a handler has thrown', 'a request runs at most once', [
    'node/requests/requests.ts',
    '    if (!reply.unseen) {\n',
    "    if (!reply.unseen && reply.code !== 'Remote') {\n",
  ]),
  mutate('keep no ticket of a stream', 'a stream outlasts the death of a node', [
    'client/request/chunk-receiver.ts',
    "    if (typeof ticket === 'string') this.ticket = encoder.encode(ticket)\n",
    '',
  ]),
  mutate("fail a stream when its responder's node is lost", 'a stream outlasts the death of a node', [
    'node/requests/requests.ts',
    'hasLeft || waiting.windowBytes > 0 ||',
    'hasLeft ||',
  ]),
  mutate("request a stream again when its responder's node is lost", 'a request runs at most once', [
    'node/requests/requests.ts',
    '      if (responder !== undefined && mayAnswer) waiting.node = at\n',
    '      if (waiting.windowBytes > 0 && waiting.release()) this.#pickAfterBarrier(requester, request, waiting)\n' +
      '      else if (responder !== undefined && mayAnswer) waiting.node = at\n',
  ]),
  mutate('count a stream as load after it has ended', 'nothing outlives its request', [
    'node/requests/waiting-requests.ts',
    '      record.load.streams--\n      if (isFailure) record.load.failed()\n',
    '      if (isFailure) record.load.failed()\n      else record.load.streams--\n',
  ]),
]
