/** Buttons for actions that change the cluster. A dialog asks for confirmation, and then shows the outcome. */
import { type ComponentChildren, createContext } from 'preact'
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type Client, MeshError } from '../../client/browser.ts'
import type { May } from '../../wire/model/permissions/decisions.ts'
import { MayContext, useMay } from '../permissions.ts'
import { refreshPage, useStaleness } from '../poll.ts'
import { ClientContext, useClient } from '../session.ts'
import { Failure } from './notice.tsx'
import { StaleNotice } from './stale-notice.tsx'

interface ActionProps {
  /** The label of the button, and of the dialog's submit button. */
  readonly label: string
  /** The text of the dialog, which describes the effect of the action. */
  readonly question: string
  readonly fields?: ComponentChildren
  readonly isDangerous?: boolean
  readonly isMain?: boolean
  /** Set it if the action covers all that is there when it runs. The open dialog then follows `question` and `run`. */
  readonly isLive?: boolean
  /**
   * Runs the action with the values of the fields. Resolves with a sentence that describes the result. The dialog offers
   * another try only after an error that has changed nothing, as a `MeshError`'s `outcome` tells.
   */
  readonly run: (values: FormData) => Promise<ComponentChildren>
}

/** An action with the contexts of its button, which may be gone before the action ends. */
interface OpenAction extends ActionProps {
  readonly client: Client
  readonly may: May
  /** The dialog stores a function here, to which the button passes its new props. */
  readonly follow: { current: ((action: ActionProps) => void) | undefined }
}

const DialogContext = createContext<(action: OpenAction) => void>(() => {})

export function Action(action: ActionProps) {
  const openDialog = useContext(DialogContext)
  const [client, may] = [useClient(), useMay()]
  const follow: OpenAction['follow'] = useRef(undefined)
  useLayoutEffect(() => void (action.isLive && follow.current?.(action)))
  const button = useRef<HTMLButtonElement>(null)
  // A button may go with its row after its dialog has closed.
  useLayoutEffect(() => {
    const element = button.current
    return () => void (document.activeElement === element && focusPage())
  }, [])
  return (
    <button
      type="button"
      ref={button}
      class={action.isDangerous ? 'danger' : action.isMain ? 'main' : ''}
      onClick={() => openDialog({ ...action, client, may, follow })}
    >
      {action.label}
    </button>
  )
}

function focusPage(): void {
  document.querySelector('main')?.focus({ preventScroll: true })
}

/** Holds the dialogs of all actions within it, so that they outlast a page, and a session that an action has ended. */
export function Dialogs({ children }: { readonly children: ComponentChildren }) {
  const [actions, setActions] = useState<readonly OpenAction[]>([])
  return (
    <DialogContext.Provider value={(action) => setActions((all) => [...all, action])}>
      {children}
      {actions.map((action) => (
        <ClientContext.Provider key={action} value={action.client}>
          <MayContext.Provider value={action.may}>
            <Dialog action={action} remove={() => setActions((all) => all.filter((each) => each !== action))} />
          </MayContext.Provider>
        </ClientContext.Provider>
      ))}
    </DialogContext.Provider>
  )
}

/** For the failure of a later step of an action. `done` says what the earlier steps have changed. */
export function failAfter(done: string): (error: MeshError) => never {
  return ({ code, message, outcome }) => {
    throw new MeshError(code, `${done}, but ${message}`, { outcome: outcome === 'unknown' ? outcome : 'applied' })
  }
}

/** For a command that would succeed without an effect, or replace what exists. The dialog shows it as any refusal. */
export function refuseIf(isRefused: unknown, reason: string): void {
  if (isRefused) throw new MeshError('Precondition', reason)
}

interface Step {
  readonly type: 'asking' | 'running' | 'ended'
  readonly result?: ComponentChildren
  readonly error?: Error
}

async function outcomeOf({ run }: ActionProps, values: FormData): Promise<Step> {
  try {
    return { type: 'ended', result: await run(values) }
  } catch (error) {
    if (!(error instanceof MeshError)) return { type: 'asking', error: error as Error }
    if (error.outcome === 'not-applied')
      return { type: 'asking', error: new Error(`Nothing has changed: ${error.message}`) }
    const verdict = error.outcome === 'unknown' ? 'This may have happened' : 'This has happened in part'
    return { type: 'ended', error: new Error(`${verdict}, so check before you repeat it: ${error.message}`) }
  }
}

function Dialog({ action, remove }: { readonly action: OpenAction; readonly remove: () => void }) {
  const { label, fields, isDangerous = false } = action
  const [current, setCurrent] = useState<ActionProps>(action)
  // With another label, the button stands for another action, such as one on all groups after its own has gone.
  const follow = (next: ActionProps) => next.label === label && setCurrent(next)
  const dialog = useRef<HTMLDialogElement>(null)
  const cancel = useRef<HTMLButtonElement>(null)
  /** The URL of the page that the dialog may cover. */
  const page = useRef(location.hash)
  const [{ type, result, error }, setStep] = useState<Step>({ type: 'asking' })
  const staleness = useStaleness()
  // The dialog opens in a layout effect, which runs early enough for it to get the first key press after the click.
  useLayoutEffect(() => {
    action.follow.current = follow
    dialog.current!.showModal()
    // Focus Cancel, so that Enter alone changes nothing. A field keeps the focus only while the form is invalid.
    if (dialog.current!.querySelector(':invalid') === null) cancel.current!.focus()
    const onNavigation = () => location.hash !== page.current && dialog.current!.close()
    addEventListener('hashchange', onNavigation)
    return () => removeEventListener('hashchange', onNavigation)
  }, [])
  const start = async (form: HTMLFormElement) => {
    setStep({ type: 'running' })
    action.follow.current = undefined
    const step = await outcomeOf(current, new FormData(form))
    if (step.type === 'asking') action.follow.current = follow
    setStep(step)
    refreshPage()
    page.current = location.hash
    // A dialog that was closed meanwhile returns with the outcome.
    if (!dialog.current!.open) dialog.current!.showModal()
    // Password fields are cleared as soon as the action has ended.
    const passwords = [...form.querySelectorAll<HTMLInputElement>('input[type=password]')]
    for (const input of passwords) input.value = ''
  }
  // The submit button was disabled while the action ran, and so has lost the focus.
  useLayoutEffect(() => {
    if (type !== 'ended' && error === undefined) return
    const field = type === 'asking' ? 'input[type=password], [type=submit]' : 'input[readonly]'
    const target = dialog.current!.querySelector<HTMLElement>(field) ?? cancel.current!
    target.focus()
  }, [type, error])
  const onClose = (): void => {
    if (dialog.current?.open) return
    // The browser returns the focus to the action's button, but the action may have removed that.
    if (!document.activeElement?.closest('main, header, nav')) focusPage()
    if (type !== 'running') remove()
  }
  return (
    <dialog ref={dialog} aria-label={label} onClose={onClose}>
      <form
        onSubmit={(event) => {
          event.preventDefault()
          if (type === 'asking') void start(event.currentTarget)
        }}
      >
        <h2>{label}</h2>
        <p role="status">{result ?? current.question}</p>
        {/* After an unknown outcome, the user may need what was typed. */}
        {(type !== 'ended' || error !== undefined) && fields}
        <footer>
          {type !== 'ended' && <StaleNotice staleness={staleness} />}
          <Failure error={error} />
          <p class="buttons">
            {type !== 'ended' && (
              <button type="submit" class={isDangerous ? 'danger' : 'main'} disabled={type === 'running'}>
                {type === 'running' ? 'Working…' : label}
              </button>
            )}
            <button type="button" ref={cancel} onClick={() => dialog.current!.close()}>
              {type === 'asking' ? 'Cancel' : 'Close'}
            </button>
          </p>
        </footer>
      </form>
    </dialog>
  )
}
