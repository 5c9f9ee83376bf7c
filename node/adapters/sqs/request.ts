/** One request and its response: finds the protocol and the operation, and encodes the result or the error. */
import { isUtf8 } from 'node:buffer'
import { randomUUID } from 'node:crypto'
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http'
import type { TLSSocket } from 'node:tls'
import { MeshError } from '../../../wire/errors.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { BudgetShare } from '../shared/request-budget.ts'
import { arrivedBody, withBody } from './body.ts'
import type { ClientPool } from './clients.ts'
import { AwsError, quoted } from './codec/errors.ts'
import { parseForm, readForm } from './codec/form.ts'
import { JSON_TYPE, jsonError, readJson, writeJson } from './codec/json.ts'
import { acceptsOnlyJson, QUERY_JSON_TYPE, queryJsonError, writeQueryJson } from './codec/query-json.ts'
import { writeXml, XML_TYPE, xmlError } from './codec/xml.ts'
import { type ServiceName, serviceOf, services } from './handlers.ts'
import { type Caller, callerOf } from './login.ts'
import type { Call, Operation } from './operation.ts'
import type { SqsOptions } from './options.ts'
import { reported } from './reporting.ts'
import type { ResponseBudget } from './response-budget.ts'
import { certificateAt, isCertificatePath } from './topics/signer.ts'

const TARGET_PREFIX = 'AmazonSQS.'
/** The actions of consumers, which do not count as messages toward the quotas on rates. */
const CONSUMING = /^(ReceiveMessage|DeleteMessage|ChangeMessageVisibility)/
/** A request in progress exists as text and as parsed values, besides its bytes. */
const COPIES = 2
/** A response above this length is moved out of the heap, since its client may be slow to read it. */
const HEAP_RESPONSE_LENGTH_MAX = 16 * 1024

export interface Response {
  readonly status: number
  readonly headers: OutgoingHttpHeaders
  readonly body: string | Buffer
}

export interface RequestContext {
  readonly host: AdapterHost<SqsOptions>
  readonly clients: ClientPool
  readonly responses: ResponseBudget
  readonly logFault: (error: unknown) => void
}

export class PendingRequest {
  readonly #context: RequestContext
  readonly #request: IncomingMessage
  readonly #outgoing: ServerResponse
  readonly #id = randomUUID()
  /** The header that names the operation in the JSON protocol. Undefined in the query protocol. */
  readonly #target: string | undefined
  #type: string
  #service: ServiceName = 'sqs'
  #action = ''
  #bodyBytes = 0
  readonly #signal: AbortSignal
  readonly #share: BudgetShare

  constructor(context: RequestContext, request: IncomingMessage, outgoing: ServerResponse, signal: AbortSignal) {
    this.#signal = signal
    this.#context = context
    this.#share = new BudgetShare(context.host.requestBudget)
    this.#request = request
    this.#outgoing = outgoing
    this.#target = request.headers['x-amz-target'] as string | undefined
    const queryType = acceptsOnlyJson(request.headers.accept) ? QUERY_JSON_TYPE : XML_TYPE
    this.#type = this.#target === undefined ? queryType : JSON_TYPE
  }

  /** Never rejects: errors become error responses. */
  async respond(): Promise<Response> {
    const { host } = this.#context
    try {
      if (this.#request.method === 'GET' && isCertificatePath(this.#request.url!)) {
        const certificate = await certificateAt(host, this.#request.url!)
        return this.#response(200, certificate, { 'content-type': 'application/x-pem-file' })
      }
      const caller = await callerOf(host, this.#request)
      if (host.stallWatch.isRecent) await host.stallWatch.check(this.#request.socket)
      const run = (body: Buffer) => {
        caller.verify(body)
        this.#bodyBytes = body.length
        return this.#share.acquire(COPIES * body.length)?.then(() => this.#run(caller, body)) ?? this.#run(caller, body)
      }
      const arrived = arrivedBody(this.#request)
      return this.#response(200, await (arrived ? run(arrived) : withBody(this.#request, host.largeBodies, run)))
    } catch (thrown) {
      const known = services[this.#service].errorOf(thrown)
      if (known === undefined) this.#context.logFault(thrown)
      return this.#errorResponse(known ?? new AwsError('InternalFailure', "The node's log has the cause.", 500))
    } finally {
      this.#share.set(0)
    }
  }

  #run(caller: Caller, body: Buffer): Promise<Response['body']> {
    if (!isUtf8(body)) throw new AwsError('SerializationException', 'The body of the request is not UTF-8.')
    const url = this.#request.url!
    const queryAt = url.indexOf('?')
    const path = queryAt < 0 ? url : url.slice(0, queryAt)
    if (this.#target !== undefined) {
      const operation = this.#operation(
        this.#target.startsWith(TARGET_PREFIX) ? this.#target.slice(TARGET_PREFIX.length) : this.#target,
      )
      const input = readJson(body.toString(), operation.input)
      return this.#call(caller, path, operation, input, (result) => writeJson(result, operation.output ?? {}))
    }
    const form = parseForm(queryAt < 0 ? body.toString() : `${url.slice(queryAt + 1)}&${body}`)
    const action = form.children.get('Action')?.value
    if (!action && this.#request.method === 'GET') {
      // As in SQS, the error for a GET without an action is XML, whatever the `Accept` header says.
      this.#type = XML_TYPE
      throw new AwsError('UnknownOperationException', 'This port serves SQS and SNS. The request names no action.', 404)
    }
    if (!action) throw new AwsError('MissingAction', 'This port serves SQS and SNS. The request names no action.')
    this.#service = serviceOf(action, form.children.get('Version')?.value)
    const operation = this.#operation(action)
    const encode = (result: object) =>
      this.#type === XML_TYPE
        ? writeXml(this.#service, action, result, operation.output, this.#id)
        : writeQueryJson(action, result, operation.output, this.#id)
    return this.#call(caller, path, operation, readForm(form, operation.input), encode)
  }

  #operation(action: string): Operation {
    this.#action = action
    const { operations } = services[this.#service]
    if (Object.hasOwn(operations, action)) return operations[action]!
    throw new AwsError('InvalidAction', `meshmq does not support the action ${quoted(action)}.`)
  }

  async #call(
    { accessKeyId, user, region }: Caller,
    path: string,
    operation: Operation,
    input: unknown,
    encode: (result: object) => string,
  ): Promise<Response['body']> {
    const { host, clients, responses } = this.#context
    this.#checkRates(user, input)
    // A long poll must not hold a part of the budget.
    if (this.#action === 'ReceiveMessage') this.#share.set(0)
    const pooled = clients.get(accessKeyId)
    const client = pooled instanceof Promise ? await pooled : pooled
    clients.addSocket(accessKeyId, this.#request.socket)
    if (!operation.skipsCatchUp) await host.cluster.catchUp()
    const traceHeader = this.#request.headers['x-amzn-trace-id'] as string | undefined
    const [view, baseUrl] = [host.viewOf(client.session), this.#baseUrl]
    const call: Call = { host, client, view, user, region, path, traceHeader, baseUrl, signal: this.#signal }
    const request = { action: this.#action, input, from: this.#request.socket.remoteAddress }
    const result = (await reported(call, request, () => operation.handle(call, input as never))) ?? {}
    const body = outsideHeapIfLarge(encode(result))
    const isSent = responses.reserve(this.#outgoing, user, Buffer.byteLength(body))
    const finishing = call.beforeResponse?.(isSent)
    if (finishing !== undefined) await finishing
    if (isSent) return body
    throw new MeshError('Overloaded', "the node holds too many responses that this user's clients have not read yet")
  }

  #checkRates(name: string, input: unknown): void {
    const kind = CONSUMING.test(this.#action) ? 'upkeep' : 'messages'
    const { Entries, PublishBatchRequestEntries } = input as Readonly<Record<string, readonly unknown[] | undefined>>
    const messages = (kind === 'messages' && (Entries ?? PublishBatchRequestEntries)?.length) || 1
    const refusal = this.#context.host.access.rateQuotas.admit({ name, kind: 'user' }, kind, messages, this.#bodyBytes)
    if (refusal !== undefined) throw refusal.toError('Overloaded')
  }

  get #baseUrl(): string {
    const { headers, socket } = this.#request
    return this.#context.host.options.url ?? `${(socket as TLSSocket).encrypted ? 'https' : 'http'}://${headers.host}`
  }

  #errorResponse(error: AwsError): Response {
    if (this.#target === undefined) {
      const encode = this.#type === XML_TYPE ? xmlError : queryJsonError
      return this.#response(error.status, encode(this.#service, error, this.#id))
    }
    const queryCode = `${error.codeIn('sqs')};${error.isSendersFault ? 'Sender' : 'Receiver'}`
    return this.#response(error.status, jsonError(error), { 'x-amzn-query-error': queryCode })
  }

  #response(status: number, body: Response['body'], more?: OutgoingHttpHeaders): Response {
    const headers = {
      'content-type': this.#type,
      'content-length': Buffer.byteLength(body),
      'x-amzn-RequestId': this.#id,
      ...more,
    }
    return { status, headers, body }
  }
}

function outsideHeapIfLarge(body: string): Response['body'] {
  return body.length > HEAP_RESPONSE_LENGTH_MAX ? Buffer.from(body) : body
}
