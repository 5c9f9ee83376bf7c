/** The actions that publish one message: on a topic, to a queue, or to an exchange. */
import { type Exchange, MeshError, type PubAck, type PublishOptions } from '../../client/browser.ts'
import { encodeChecked } from '../../client/message/encode.ts'
import { attributesOf } from '../../client/publish/publish-options.ts'
import { RawClient } from '../../client/raw/index.ts'
import { DELAY_HEADER, delayIn } from '../../wire/message/delay-header.ts'
import { headersText } from '../../wire/message/header-text.ts'
import { exchangeDestination } from '../../wire/model/destination.ts'
import { checkDestination } from '../../wire/model/name-checks.ts'
import { Action } from '../parts/action.tsx'
import {
  DurationField,
  LinesField,
  MoreFields,
  NumberField,
  nameIn,
  numberIn,
  pairsIn,
  parseJson,
  SelectField,
  TextField,
  textIn,
} from '../parts/fields.tsx'
import { useMay } from '../permissions.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const formats = [
  ['json', 'JSON'],
  ['text', 'Text'],
] as const

export function PublishOnTopic() {
  const client = useClient()
  if (!useMay()('publish')) return null
  return (
    <Action
      label="Publish message"
      question="Each queue and stream that is bound to the topic gets a copy."
      fields={
        <>
          <TextField label="Topic" name="topic" placeholder="orders.created" isRequired />
          <MessageFields />
        </>
      }
      run={(values) => {
        const { body, options } = messageIn(values)
        return client.publish(nameIn(values, 'topic'), body, options).then(published, failUnroutable)
      }}
    />
  )
}

export function SendToQueue({ queue }: { readonly queue: string }) {
  const client = useClient()
  if (!useMay()('write', queue)) return null
  return (
    <Action
      label="Send message"
      isMain
      question={`Only ${queue} gets the message.`}
      fields={<MessageFields />}
      run={(values) => {
        const { body, options } = messageIn(values)
        return client.queue(queue).send(body, options).then(published)
      }}
    />
  )
}

export function PublishToExchange({ exchange: { exchange, delayed } }: { readonly exchange: Exchange }) {
  const raw = RawClient.of(useClient())
  const publish = async (values: FormData) => {
    const { body, options: typed } = messageIn(values)
    const options = delayed ? withDelay(typed) : typed
    const headers = headersText(options.headers ?? {})
    const destination = exchangeDestination({ exchange, keys: [String(values.get('routingKey'))], headers })
    checkDestination(destination)
    return raw
      .send(destination, encodeChecked(body, options), attributesOf(options, true))
      .then(published, failUnroutable)
  }
  if (!useMay()('publishTo')) return null
  return (
    <Action
      label="Publish message"
      isMain
      question={`${exchange} routes the message by its bindings.`}
      fields={
        <>
          <TextField label="Routing key" name="routingKey" />
          <MessageFields />
        </>
      }
      run={publish}
    />
  )
}

/** Replaces the SDK's advice, which names options that the dialogs do not have. */
function failUnroutable(error: Error): never {
  if (!(error instanceof MeshError) || error.code !== 'Unroutable') throw error
  throw new MeshError(
    'Unroutable',
    'the message reaches no queue or stream. Add a binding on the page of a queue first.',
  )
}

/** Treats the header `x-delay` as AMQP's publishers expect. */
function withDelay(options: PublishOptions): PublishOptions {
  const delayMs = delayIn(options.headers?.[DELAY_HEADER])
  if (delayMs === undefined) return options
  if (options.delayMs !== undefined) throw new Error('Give either a delay or the header x-delay.')
  return { ...options, delayMs, headers: { ...options.headers, [DELAY_HEADER]: -delayMs } }
}

export function published({ id }: PubAck) {
  return (
    <>
      The message is published as <a href={linkTo('messages', id)}>{id}</a>.
    </>
  )
}

export function BodyFields() {
  return (
    <>
      <LinesField label="Body" name="body" placeholder='{ "order": 4711 }' rows={5} isRequired />
      <SelectField label="Format" name="format" options={formats} />
    </>
  )
}

function MessageFields() {
  return (
    <>
      <BodyFields />
      <MoreFields label="Headers and options">
        <LinesField label="Headers" name="headers" placeholder="name: value" rows={2} />
        <div class="fields">
          <DurationField label="Delay" name="delayMs" />
          <DurationField label="TTL" name="ttlMs" />
          <TextField label="Ordering key" name="key" />
          <NumberField label="Priority" name="priority" />
          <TextField label="Correlation id" name="correlationId" />
          <TextField label="Reply to" name="replyTo" />
        </div>
      </MoreFields>
    </>
  )
}

/** Returns the form's body exactly as typed, so that no JSON number is rounded and every protocol can read it. */
export function bodyIn(values: FormData): { readonly body: Uint8Array; readonly contentType: string } {
  const text = String(values.get('body'))
  const isJson = values.get('format') === 'json'
  if (isJson) parseJson(text, 'The body is')
  return { body: new TextEncoder().encode(text), contentType: isJson ? 'application/json' : 'text/plain' }
}

function messageIn(values: FormData): { readonly body: Uint8Array; readonly options: PublishOptions } {
  const { body, contentType } = bodyIn(values)
  const options = {
    contentType,
    headers: pairsIn(values, 'headers'),
    delayMs: numberIn(values, 'delayMs'),
    ttlMs: numberIn(values, 'ttlMs'),
    key: textIn(values, 'key'),
    priority: numberIn(values, 'priority'),
    correlationId: textIn(values, 'correlationId'),
    replyTo: textIn(values, 'replyTo'),
  }
  return { body, options }
}
