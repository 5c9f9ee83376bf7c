/** The title of the browser's tab and of its history entries. */
import { useLayoutEffect } from 'preact/hooks'

/** The most specific part comes first, since a narrow tab cuts off the end. */
export function useTitle(...parts: readonly (string | undefined)[]): void {
  const title = parts.flatMap((part) => part?.replace(/\p{Bidi_Control}/gu, '') ?? []).join(' · ')
  useLayoutEffect(() => {
    document.title = title
  }, [title])
}
