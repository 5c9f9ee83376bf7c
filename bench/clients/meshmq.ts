/** Uses meshmq through the built SDK. */

import { pathToFileURL } from 'node:url'
import type { Client, Stream } from '../../client/index.ts'
import { BUILD_VARIABLE, readBuild } from '../build.ts'
import type { BrokerClient, OnReplayed, Source, StreamSource } from './client.ts'

type Sdk = typeof import('../../client/index.ts')

/** Loads the built SDK, which is what users run. */
export async function loadSdk(build = process.env[BUILD_VARIABLE]): Promise<Sdk> {
  const built = pathToFileURL(readBuild(build).sdk)
  return (await import(built.href)) as Sdk
}

export async function openMeshmq(url: string): Promise<BrokerClient> {
  const { connect } = await loadSdk()
  return new MeshmqClient(await connect({ servers: url }))
}

class MeshmqClient implements BrokerClient {
  readonly publish: BrokerClient['publish']
  readonly request: BrokerClient['request']
  readonly #client: Client
  #stream: Stream | undefined

  constructor(client: Client) {
    this.#client = client
    this.publish = (topic, body, options) => client.publish(topic, body, options)
    this.request = (topic, body) => client.request(topic, body)
  }

  async consume({ topic, queue, prefetch }: Source, onMessage: (body: Uint8Array) => void): Promise<void> {
    await this.#client.subscribe(topic, (message) => onMessage(message.body as Uint8Array), { queue, prefetch })
  }

  append(stream: string, topic: string, body: Buffer): Promise<unknown> {
    if (this.#stream?.name !== stream) this.#stream = this.#client.stream(stream)
    return this.#stream.append(topic, body)
  }

  async replay({ stream }: StreamSource, onMessage: OnReplayed): Promise<void> {
    for await (const { body } of this.#client.stream<Uint8Array>(stream).read({ follow: false })) {
      const next = onMessage(body)
      if (next === false) return
      if (next !== undefined) await next
    }
  }

  settle(): Promise<unknown> {
    return this.#client.drain()
  }

  async respond(topic: string): Promise<void> {
    await this.#client.respond(topic, (request) => request.body)
  }

  close(): Promise<void> {
    return this.#client.close()
  }
}
