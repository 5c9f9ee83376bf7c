/** The search for a message by its id, correlation id, dedup id or key. */
import { linkTo } from '../route.ts'

export function FindMessage() {
  const find = (event: Event) => {
    event.preventDefault()
    const form = event.currentTarget as HTMLFormElement
    const id = String(new FormData(form).get('id')).trim()
    if (id !== '') location.hash = linkTo('messages', id)
    form.reset()
  }
  return (
    <form class="find" onSubmit={find}>
      <input
        name="id"
        aria-label="Find a message by id or key"
        placeholder="Find a message by id or key"
        title="A message id, correlation id, dedup id or key"
        enterkeyhint="search"
        autocomplete="off"
        autocapitalize="none"
        spellcheck={false}
      />
    </form>
  )
}
