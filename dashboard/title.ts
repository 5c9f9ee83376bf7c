/** The title of the browser's tab and of its history entries. */
import { useLayoutEffect } from 'preact/hooks'

/** Sets the title of the browser's tab. Pass the most specific part first, since a narrow tab cuts off the end. */
export function useTitle(...parts: readonly (string | undefined)[]): void {
  const title = parts.flatMap((part) => part?.replace(/\p{Bidi_Control}/gu, '') ?? []).join(' · ')
  useLayoutEffect(() => {
    document.title = title
  }, [title])
}
