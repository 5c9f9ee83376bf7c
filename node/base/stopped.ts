/** The error of a call to a node that has stopped. */
import { MeshError } from '../../wire/errors.ts'

export function stoppedError(options?: ConstructorParameters<typeof MeshError>[2]): MeshError {
  return new MeshError('Closed', 'the node is stopped', options)
}
