// How far the clocks of machines and members may run from true time: CLOCK_BOOTTIME, CLOCK_MONOTONIC and all timers run with
// the clock that a time daemon corrects. Steps move the wall clock alone.
//
// | time daemon       | the default of                     | steps from        | corrects less by at most                       |
// |-------------------|------------------------------------|-------------------|------------------------------------------------|
// | systemd-timesyncd | Debian 12, 13; Ubuntu 22.04, 24.04 | 0.4 s             | 50,000 ppm: an eighth of it each second [1, 2] |
// | chrony            | RHEL 9                             | 1 s, at its start | 83,333 ppm, or its `maxslewrate` [3]           |
// | ntpd, ntpsec      | -                                  | 0.128 s           | 500 ppm: a 256th of it each second [1, 4]      |
//
// [1] Linux, kernel/time/ntp.c: ntp_offset_chunk() takes 1 / 2^(2 + constant) of the offset each second.
// [2] systemd, timesyncd-manager.c: NTP_MAX_ADJUST, and the constant log2(poll interval) - 4; timesyncd.conf(5): 32 s and more.
// [3] chrony.conf(5): maxslewrate, makestep; chrony.conf of Debian and RHEL leave the first and have `makestep 1 3`.
// [4] ntpd/ntp_loopfilter.c: CLOCK_MAX, and the constant log2(poll interval); ntp.conf(5): minpoll 6, which is 64 s.

/** The most that systemd-timesyncd corrects with this `PollIntervalMinSec=`. */
export const timesyncdSlewPpm = (pollMinS: number): number =>
  400_000 / 2 ** (2 + Math.max(0, Math.floor(Math.log2(pollMinS)) - 4));

export const chronySlewPpm = 83_333;
export const ntpdSlewPpm = 500;

/** The error of the oscillator, and of a daemon's estimate of it: the kernel and ntpd correct at most 500 ppm. */
const driftPpm = 1_000;

/** For an unknown daemon: the kernel accepts no larger correction through ADJ_TICK. */
export const unknownClockPpm = 100_000;

/** No clock counts as better than this. */
const bestClockPpm = ntpdSlewPpm + driftPpm;
const worstClockPpm = 200_000;

/** What an operator stated for the clock, or else the most that its daemon corrects. */
export function clockErrorPpm(wordPpm: number | undefined, slewPpmMax: number | undefined): number {
  const foundPpm = slewPpmMax === undefined ? unknownClockPpm : slewPpmMax + driftPpm;
  return Math.min(worstClockPpm, Math.max(bestClockPpm, wordPpm ?? foundPpm));
}

/**
 * What a noted clock error counts as. A stored 1,000 is no measurement: it stands for any clock that seemed to be a good one, also under
 * systemd-timesyncd.
 */
export const countedClockPpm = (notedPpm: number): number =>
  notedPpm === 1_000 ? timesyncdSlewPpm(32) + driftPpm : notedPpm;
