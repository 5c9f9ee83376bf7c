/** The calling side of the transport. Errors arrive as those of the SDK, so a contract's `isError` recognizes them. */
import { ClientProxy, type ReadPacket, type WritePacket } from '@nestjs/microservices'
import type { Body, Client, EventTopic, Exactly, Topic } from 'meshmq'
import type { Observable } from 'rxjs'

export class MeshmqProxy extends ClientProxy {
  /** The client stays open when the proxy closes. */
  constructor(private readonly client: Client) {
    super()
  }

  async connect(): Promise<void> {}

  close(): void {}

  unwrap<T = Client>(): T {
    return this.client as T
  }

  /** Emits the reply of a call, or each chunk of a streamed call. Unsubscribing cancels the call. */
  override send<Answer = Body, Given = Body>(
    contract: string | Topic<Body, Given, Answer, Body, 'call' | 'streamed-call'>,
    body: Exactly<Given>,
  ): Observable<Answer> {
    return super.send(contract, body)
  }

  /** Completes when the cluster has stored the event. */
  override emit<Result = Body, Given = Body>(
    contract: string | EventTopic<Body, Given>,
    body: Exactly<Given>,
  ): Observable<Result> {
    return super.emit(contract, body)
  }

  protected async dispatchEvent<T>({ pattern, data }: ReadPacket): Promise<T> {
    return (await this.client.publish(pattern, data)) as T
  }

  protected publish({ pattern, data }: ReadPacket, callback: (packet: WritePacket) => void): () => void {
    const cancel = new AbortController()
    const options = { signal: cancel.signal }
    const call = async () => {
      const isStreamed = pattern.kind === 'streamed-call'
      const replies = isStreamed
        ? this.client.requestStream(pattern, data, options)
        : [await this.client.request(pattern, data, options)]
      for await (const { body } of replies) callback({ response: body })
    }
    call().then(
      () => callback({ isDisposed: true }),
      (err) => callback({ err }),
    )
    return () => cancel.abort()
  }
}
