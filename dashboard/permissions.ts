/** The permissions of the logged-in user. They only decide what the pages offer: the cluster checks every call. */
import { createContext } from 'preact'
import { useContext } from 'preact/hooks'
import { MeshError } from '../client/browser.ts'
import { isAllowed, type May } from '../wire/model/permissions/decisions.ts'
import type { Permissions } from '../wire/model/permissions/types.ts'

export const MayContext = createContext<May>(() => true)

export function useMay(): May {
  return useContext(MayContext)
}

/** Returns a function that checks a permission. A client without a user (no `permissions`) may do everything. */
export function mayOf(permissions: Permissions | undefined): May {
  // Check every name as a queue's, so that a denial for streams does not hide the actions of a same-named queue.
  const streams = { isStreamOrGroup: () => false }
  return (need, subject) => permissions === undefined || isAllowed(permissions, need, subject, streams)
}

export function isForbidden(error: unknown): error is MeshError {
  return error instanceof MeshError && error.code === 'Forbidden'
}
