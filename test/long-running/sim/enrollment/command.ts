import { seedsCommand } from '../records/command.ts'
import { runEnrollmentSeed } from './enrollment-run.ts'

export const SIM_ENROLLMENT = seedsCommand(
  'sim:enrollment',
  'Enrollment in virtual time, under partitions, crashes and replaced nodes.',
  runEnrollmentSeed,
)
