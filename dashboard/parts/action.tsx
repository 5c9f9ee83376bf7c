/** Buttons for actions that change the cluster. A dialog asks for confirmation, and then shows the result. */
import { type ComponentChildren, createContext } from 'preact'
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Failure } from './notice.tsx'

export interface ActionProps {
  /** The label of the button, and of the dialog's submit button. */
  readonly label: string
  /** The text of the dialog, which describes the effect of the action. */
  readonly question: string
  readonly fields?: ComponentChildren
  readonly isDangerous?: boolean
  readonly isMain?: boolean
  /** Runs the action with the values of the fields. Resolves with a sentence that describes the result. */
  readonly run: (values: FormData) => Promise<ComponentChildren>
}

/** Opens the dialog of the page. The dialog does not belong to the button, which may be gone before the action ends. */
export const DialogContext = createContext<(action: ActionProps) => void>(() => {})

export function Action(action: ActionProps) {
  const openDialog = useContext(DialogContext)
  return (
    <button
      type="button"
      class={action.isDangerous ? 'danger' : action.isMain ? 'main' : ''}
      onClick={() => openDialog(action)}
    >
      {action.label}
    </button>
  )
}

type State = 'asking' | 'running' | { readonly done: ComponentChildren }

export function ActionDialog({ action, close }: { readonly action: ActionProps; readonly close: () => void }) {
  const { label, question, fields, isDangerous = false, run } = action
  const dialog = useRef<HTMLDialogElement>(null)
  const cancel = useRef<HTMLButtonElement>(null)
  const [state, setState] = useState<State>('asking')
  const [error, setError] = useState<Error | undefined>(undefined)
  // The dialog opens in a layout effect, which runs early enough for it to get the first key press after the click.
  useLayoutEffect(() => {
    dialog.current!.showModal()
    // Focus Cancel, so that Enter alone changes nothing. A field keeps the focus only while the form is invalid.
    if (dialog.current!.querySelector(':invalid') === null) cancel.current!.focus()
  }, [])
  useLayoutEffect(() => {
    // The result may have a link to another page, which the dialog must not cover.
    const onClick = ({ target }: Event) => (target as Element).closest('a') && dialog.current!.close()
    dialog.current!.addEventListener('click', onClick)
  }, [])
  const start = async (form: HTMLFormElement) => {
    setState('running')
    setError(undefined)
    try {
      setState({ done: await run(new FormData(form)) })
    } catch (failure) {
      setError(failure as Error)
      setState('asking')
    }
    // Password fields are cleared as soon as the action has ended.
    const passwords = [...form.querySelectorAll<HTMLInputElement>('input[type=password]')]
    for (const input of passwords) input.value = ''
    passwords[0]?.focus()
  }
  const isDone = typeof state === 'object'
  return (
    <dialog ref={dialog} aria-label={label} onClose={close}>
      <form
        onSubmit={(event) => {
          event.preventDefault()
          void start(event.currentTarget)
        }}
      >
        <h2>{label}</h2>
        <p role="status">{isDone ? state.done : question}</p>
        {!isDone && fields}
        <footer>
          <Failure error={error} />
          <p class="buttons">
            {!isDone && (
              <button type="submit" class={isDangerous ? 'danger' : 'main'} disabled={state === 'running'}>
                {state === 'running' ? 'Working…' : label}
              </button>
            )}
            <button type="button" ref={cancel} onClick={() => dialog.current!.close()}>
              {state === 'asking' ? 'Cancel' : 'Close'}
            </button>
          </p>
        </footer>
      </form>
    </dialog>
  )
}
