/** What a node of this build reports to its peers after its upgrade was finalized. */
import type { MachineVersions } from '../../node/peers/handshake.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'

export const machine: MachineVersions = { known: MACHINE_VERSION, allowed: MACHINE_VERSION, inForce: MACHINE_VERSION }
