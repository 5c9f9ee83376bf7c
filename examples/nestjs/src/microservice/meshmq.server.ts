/** The serving side of a transport for NestJS's microservices. Calls use requests, and events wait in the service's queue. */
import { EventEmitter, on } from 'node:events'
import { applyDecorators, Catch, type RpcExceptionFilter, UseFilters } from '@nestjs/common'
import {
  BaseRpcContext,
  type CustomTransportStrategy,
  EventPattern,
  type MessageHandler,
  MessagePattern,
  RpcException,
  Server,
} from '@nestjs/microservices'
import type { Client, Message, Subscription, Topic } from 'meshmq'
import { fromEvent, lastValueFrom, materialize, type Observable, takeUntil, throwError } from 'rxjs'

/** NestJS's own filter would replace a contract's error, or a `PermanentError`, with "Internal server error". */
@Catch()
class PassErrors implements RpcExceptionFilter {
  catch(error: unknown): Observable<never> {
    return throwError(() => (error instanceof RpcException ? error.getError() : error))
  }
}

/** Makes a controller's method the handler of an event, a call or a streamed call. Its `@Ctx()` is a `MeshmqContext`. */
export function Handles(contract: Topic): MethodDecorator {
  const pattern = contract.kind === 'event' ? EventPattern : MessagePattern
  return applyDecorators(pattern(contract.name, { contract }), UseFilters(PassErrors))
}

export class MeshmqContext extends BaseRpcContext<[Message]> {
  /** The event or the request, with its headers and its `signal`. */
  get message(): Message {
    return this.args[0]
  }
}

export class MeshmqServer extends Server implements CustomTransportStrategy {
  private readonly subscriptions: Subscription[] = []

  /** The instances of a service share its `queue`. The client stays open when the server closes. */
  constructor(
    private readonly client: Client,
    private readonly queue: string,
  ) {
    super()
  }

  listen(callback: (error?: unknown) => void): void {
    const starts = [...this.messageHandlers].map(async ([pattern, handler]) => {
      this.subscriptions.push(await this.serve(handler.extras?.contract ?? { name: pattern }, handler))
    })
    Promise.all(starts).then(() => callback(), callback)
  }

  /** Waits for the running handlers. */
  async close(): Promise<void> {
    await Promise.all(this.subscriptions.splice(0).map((subscription) => subscription.close()))
  }

  on(): never {
    throw new Error('use unwrap().status() to follow the events of the client')
  }

  unwrap<T = Client>(): T {
    return this.client as T
  }

  private serve(contract: Topic, handler: MessageHandler): Promise<Subscription> {
    const run = async (message: Message): Promise<Observable<unknown>> =>
      this.transformToObservable(await handler(message.body, new MeshmqContext([message])))
    // An event is acknowledged only when its handler has succeeded, and otherwise retried.
    if (handler.isEventHandler)
      return this.client.subscribe(contract, async (event) => lastOf(await run(event)), { queue: this.queue })
    if (contract.kind === 'streamed-call')
      return this.client.respond(contract, async (request) => chunksOf(await run(request), request.signal))
    return this.client.respond(contract, async (request) => {
      const values = await run(request)
      request.signal.throwIfAborted()
      return lastOf(values.pipe(takeUntil(fromEvent(request.signal, 'abort'))))
    })
  }
}

function lastOf(values: Observable<unknown>): Promise<unknown> {
  return lastValueFrom(values, { defaultValue: undefined })
}

/** An observable cannot be slowed down, so its values wait in memory until the caller reads them. */
async function* chunksOf(values: Observable<unknown>, signal: AbortSignal): AsyncGenerator<unknown> {
  const emitter = new EventEmitter()
  const notifications = on(emitter, 'notification', { signal })
  const subscription = values.pipe(materialize()).subscribe((each) => emitter.emit('notification', each))
  try {
    for await (const [{ kind, value, error }] of notifications) {
      if (kind === 'E') throw error
      if (kind === 'C') return
      yield value
    }
  } finally {
    subscription.unsubscribe()
  }
}
