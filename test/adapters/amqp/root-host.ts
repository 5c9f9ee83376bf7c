/** The namespace for tests that call the adapter's parts without a node. */
import { Namespace, ROOT_HOST } from '../../../wire/model/virtual-host.ts'

/** The virtual host `/` of a cluster that has no other. */
export const root = new Namespace(ROOT_HOST, new Set())
