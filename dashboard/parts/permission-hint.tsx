/** Says why a page lacks some buttons. The permission `admin` includes none of theirs, which surprises the first user. */
import { useMay } from '../permissions.ts'
import { linkTo } from '../route.ts'

interface PermissionHintProps {
  /** The subject of the sentence, such as `Disconnecting a client`. */
  readonly action: string
  /** The names of the permissions, in quotes. */
  readonly needs: string
}

export function PermissionHint({ action, needs }: PermissionHintProps) {
  const isAdmin = useMay()('admin')
  return (
    <p class="quiet">
      {action} takes the permission {needs}.
      {isAdmin && (
        <>
          {' '}
          You can grant it under <a href={linkTo('users')}>Users</a>.
        </>
      )}
    </p>
  )
}
