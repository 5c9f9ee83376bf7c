/** The action that declares a queue. */
import { checkPattern } from '../../wire/model/name-checks.ts'
import { unlessNotFound } from '../not-found.ts'
import { Action, failAfter, refuseIf } from '../parts/action.tsx'
import { MoreFields, TextField, textIn } from '../parts/fields.tsx'
import { fullNameIn, NameFields, useVirtualHosts } from '../parts/virtual-host.tsx'
import { useMay } from '../permissions.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'
import { overriddenText } from './overrides.tsx'
import { SettingFields, settingsIn } from './settings.tsx'

export function DeclareQueue() {
  const client = useClient()
  const hosts = useVirtualHosts()
  const may = useMay()
  const declare = async (values: FormData) => {
    const queue = client.queue(fullNameIn(values))
    const pattern = textIn(values, 'pattern')
    // The pattern and its permission are checked before the declaration, so that a failure leaves no queue behind.
    if (pattern !== undefined) {
      checkPattern(pattern)
      if (!may('subscribe', pattern)) throw new Error(`You lack the permission ‘subscribe’ for ${pattern}.`)
    }
    // An existing queue is refused, since `declare` would change its settings.
    refuseIf(await unlessNotFound(queue.stats({ consistent: true })), `the queue ${queue.name} exists already`)
    await queue.declare(settingsIn(values))
    if (pattern !== undefined) await queue.bind(pattern).catch(failAfter(`the queue ${queue.name} is declared`))
    const overridden = await overriddenText(queue, Object.keys(settingsIn(values)))
    location.hash = linkTo('queues', queue.name)
    return `The queue ${queue.name} is declared.${overridden}`
  }
  if (!may('configure')) return null
  return (
    <Action
      label="Declare queue"
      isMain
      question="The queue is durable, and keeps its messages until a consumer acknowledges them."
      fields={
        <>
          <NameFields hosts={hosts} />
          <TextField label="Bind to topics (optional)" name="pattern" placeholder="orders.*" />
          <MoreFields label="Settings">
            <SettingFields />
          </MoreFields>
        </>
      }
      run={declare}
    />
  )
}
