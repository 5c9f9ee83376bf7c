/** Buttons for work that changes something. A question comes first, and then the result. */
import { type ComponentChildren, createContext } from 'preact'
import { useContext, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { Failure } from './notice.tsx'

export interface Work {
  /** What the buttons say. */
  readonly label: string
  /** What will happen, in full. */
  readonly question: string
  /** The inputs for what the work needs to know. */
  readonly fields?: ComponentChildren
  readonly isDangerous?: boolean
  /** Gets the values of the inputs by their names. Resolves with a sentence about what has happened. */
  readonly run: (values: FormData) => Promise<ComponentChildren>
}

/** Opens the dialog of the page. It does not belong to the button, which may be gone before the work is done. */
export const AskContext = createContext<(work: Work) => void>(() => {})

export function Action(work: Work) {
  const ask = useContext(AskContext)
  return (
    <button type="button" class={work.isDangerous ? 'danger' : ''} onClick={() => ask(work)}>
      {work.label}
    </button>
  )
}

type State = 'asking' | 'running' | { readonly done: ComponentChildren }

export function Question({ work, close }: { readonly work: Work; readonly close: () => void }) {
  const { label, question, fields, isDangerous = false, run } = work
  const dialog = useRef<HTMLDialogElement>(null)
  const cancel = useRef<HTMLButtonElement>(null)
  const [state, setState] = useState<State>('asking')
  const [error, setError] = useState<Error | undefined>(undefined)
  // At once, so that the dialog gets the first key that follows the click.
  useLayoutEffect(() => {
    dialog.current!.showModal()
    // Enter alone must change nothing. A field keeps the focus only if the form is invalid until somebody fills it in.
    if (dialog.current!.querySelector(':invalid') === null) cancel.current!.focus()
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
    // The page keeps no password for longer than the work takes.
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
