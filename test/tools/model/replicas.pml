/*
 * The election of a primary among three instances, with the rules of docs/internals/replica-sets.md. It is the mode in which only
 * the standbys fence: an election may begin at any moment, and the former primary runs on. The lease only removes behaviours.
 *
 * A write is stored as the epoch of its primary. An instance may restart at any time, and an order may arrive after later orders.
 * Each run allows one accident, which VARIANT in the environment selects: a disk is replaced by a copy that lacks its last write, a
 * standby is promoted by hand, or a disk is reverted. MUTANT is a mutant's number; 0 is none.
 */
#define WRITES 2
#ifndef EPOCHS
#define EPOCHS 3
#endif
#define NONE 3
/* In place of an epoch, for what a standby writes after a promotion by hand. */
#define BY_HAND (EPOCHS + 1)

mtype = {
  one_seal_is_enough, seal_does_not_disconnect, seal_forgotten_at_restart, older_order_obeyed, any_sealed_log, position_only,
  epoch_before_fork, new_disk_counts, no_rewind, standby_of_other_epoch, timeline_ignored, timeline_number_only,
  reverted_disk_counts, reverted_disk_follows, reverted_disk_promoted
};
hidden byte mutant, variant;
c_decl { extern char *getenv(const char *); }
#define broken(m) (mutant == m)

#define REPLACED 0
#define PROMOTED 1
#define REVERTED 2
#define mayHappen(accident) (variant == accident && !hadAccident)

#define DETACHED 0
#define STANDBY 1
#define PRIMARY 2
#define STRAY 3
typedef Instance { byte role; byte source; byte promised; byte epoch; byte timeline; byte length; byte log[WRITES]; };
Instance at[3];

/* The replicated state, and the leader's answers to its seals. */
#define SEALING 0
#define PROMOTING 1
#define ACTIVE 2
byte phase = ACTIVE, epoch = 1, primary = 0;
byte parent[EPOCHS + 1], fork[EPOCHS + 1], timelineOf[BY_HAND + 1];
bool joining[3], sealed[3];
byte sealedEpoch[3], sealedLength[3];
/* The recorded progress of the reverted disk, until the leader notices the revert. No other disk can fall behind its record. */
byte reached[3];

/* An order to follow that has not arrived yet. */
byte lateTo = NONE, lateEpoch, lateSource;

/* What clients know, and the log with which the latest primary began. */
byte acked[WRITES], promoted = 1;
bool hadAccident;
hidden byte k, e, limit, inHistory, lost_acks, two_writers;

/* Sets e to the epoch in which a log ends (rule 4). */
inline epochOf(ofEpoch, ofLength) {
  e = ofEpoch;
  do
  :: !broken(epoch_before_fork) && fork[e] > ofLength -> e = parent[e]
  :: else -> break
  od
}

/*
 * A timeline is a number and a switch point. Each promotion takes the next number, so two instances can take the same one. The
 * other variants have no timelines, because the other rules must also hold for a hook that reports none.
 */
#define numberOf(t) ((t) / (WRITES + 1))
#define nextTimeline(i) (variant == PROMOTED -> (numberOf(at[i].timeline) + 1) * (WRITES + 1) + at[i].length : 0)
#define isSame(a, b) (a == b || (broken(timeline_number_only) && numberOf(a) == numberOf(b)))

/* Sets inHistory (rule 7). */
inline checkHistory(i) {
  inHistory = broken(timeline_ignored); limit = WRITES; e = at[i].epoch;
  do
  :: e != 0 -> inHistory = inHistory || (isSame(timelineOf[e], at[i].timeline) && at[i].length <= limit); limit = fork[e]; e = parent[e]
  :: else -> break
  od
}

#define progress(ofEpoch, ofLength) ((ofEpoch) * (WRITES + 1) + ofLength)
#define rank(i) progress((broken(position_only) -> 0 : sealedEpoch[i]), sealedLength[i])
#define counts(i) (sealed[i] && (!joining[i] || broken(new_disk_counts)))
#define outranks(i, j) (!counts(j) || rank(i) >= rank(j) || broken(any_sealed_log))
#define conclusive (counts(0) + counts(1) + counts(2) >= (broken(one_seal_is_enough) -> 1 : 2) || counts(primary))
#define streams(i) (at[i].role == STANDBY && at[at[i].source].role == PRIMARY && \
  (at[at[i].source].epoch == at[i].epoch || broken(standby_of_other_epoch)))

inline truncate(i, to) {
  do
  :: at[i].length > to -> at[i].length--; at[i].log[at[i].length] = 0
  :: else -> break
  od
}

inline startFollowing(i, ofEpoch, from) {
  at[i].promised = ofEpoch; at[i].epoch = ofEpoch; at[i].role = STANDBY; at[i].source = from
}

/* A rewind or a clone ends with the primary's whole log. */
inline copyFromPrimary(i) {
  for (k : 0 .. WRITES - 1) { at[i].log[k] = at[primary].log[k] };
  at[i].length = at[primary].length; at[i].timeline = at[primary].timeline
}

/* The instance stops, and its disk loses writes. Calls to it end, and the leader forgets its answer. */
inline loseWrites(i, kept) {
  hadAccident = true;
  truncate(i, kept); at[i].role = DETACHED; at[i].source = 0;
  sealed[i] = false; sealedEpoch[i] = 0; sealedLength[i] = 0;
  if :: lateTo == i -> lateTo = NONE; lateEpoch = 0; lateSource = 0 :: else fi
}

/* The disk keeps its identity and forgets its promises. The record is the least that rule 8 needs: one write more than is kept. */
inline revert(i, kept) {
  reached[i] = progress(at[i].log[kept], kept + 1);
  loseWrites(i, kept);
  at[i].epoch = (kept == 0 -> 1 : at[i].log[kept - 1]); at[i].promised = at[i].epoch
}

/* Rule 8. */
inline checkProgress(i) {
  epochOf(at[i].epoch, at[i].length);
  if
  :: progress(e, at[i].length) < reached[i] && !broken(reverted_disk_counts) -> joining[i] = true; reached[i] = 0
  :: else
  fi
}

proctype instance(byte i) {
end:
  do
  :: d_step { at[i].role == PRIMARY && at[i].length < WRITES -> at[i].log[at[i].length] = at[i].epoch; at[i].length++ }
  /* A standby stores the next write. If the primary made it in this epoch, its client is waiting, and may rely on all before it. */
  :: d_step { streams(i) && at[i].length < at[at[i].source].length ->
       two_writers = at[at[i].source].epoch < promoted;
       assert(!two_writers);
       at[i].log[at[i].length] = at[at[i].source].log[at[i].length];
       at[i].timeline = timelineOf[at[i].log[at[i].length]];
       at[i].length++;
       if
       :: at[i].log[at[i].length - 1] == at[at[i].source].epoch -> for (k : 0 .. at[i].length - 1) { acked[k] = at[at[i].source].log[k] }; skip
       :: else
       fi }
  /* Rule 1. */
  :: d_step { at[i].role != DETACHED && !broken(seal_forgotten_at_restart) -> at[i].role = DETACHED; at[i].source = 0 }
  :: d_step { at[i].role == DETACHED && broken(seal_forgotten_at_restart) -> at[i].role = STANDBY }
  :: d_step { mayHappen(REPLACED) && at[i].length > 0 ->
       e = at[i].length - 1; loseWrites(i, e); at[i].promised = 0; joining[i] = true;
       if :: phase == PROMOTING && primary == i -> phase = ACTIVE :: else fi }
  :: d_step { mayHappen(REVERTED) && at[i].length > 0 -> revert(i, 0) }
  :: d_step { mayHappen(REVERTED) && at[i].length > 1 -> revert(i, 1) }
  /*
   * A standby that was told to follow a primary, but has not connected yet, can take the very timeline of that primary. Rule 7
   * cannot see this, so the case is left out: the hook itself must notice the promotion, and report the data as foreign.
   */
  :: d_step { mayHappen(PROMOTED) && at[i].role != PRIMARY && lateTo != i ->
       e = at[i].epoch;
       do
       :: e != 0 && timelineOf[e] != nextTimeline(i) -> e = parent[e]
       :: else -> break
       od;
       if
       :: e == 0 -> hadAccident = true; at[i].role = STRAY; at[i].source = 0;
          at[i].timeline = nextTimeline(i); timelineOf[BY_HAND] = at[i].timeline
       :: else
       fi }
  :: d_step { at[i].role == STRAY && at[i].length < WRITES -> at[i].log[at[i].length] = BY_HAND; at[i].length++ }

  /* Rule 3. */
  :: d_step { phase == SEALING && !sealed[i] && at[i].role < PRIMARY ->
       at[i].promised = epoch;
       if :: !broken(seal_does_not_disconnect) -> at[i].role = DETACHED :: else fi;
       checkProgress(i); checkHistory(i);
       epochOf(at[i].epoch, at[i].length);
       if :: inHistory -> sealed[i] = true; sealedEpoch[i] = e; sealedLength[i] = at[i].length :: else fi }
  /* Rule 4. */
  :: d_step { phase == SEALING && conclusive && counts(i) && outranks(i, 0) && outranks(i, 1) && outranks(i, 2) ->
       phase = PROMOTING; primary = i; parent[epoch] = sealedEpoch[i]; fork[epoch] = sealedLength[i];
       for (k : 0 .. 2) { sealed[k] = false; sealedEpoch[k] = 0; sealedLength[k] = 0 }; skip }
  :: d_step { phase == PROMOTING && primary == i && reached[i] != 0 -> checkProgress(i); phase = ACTIVE }
  :: d_step { phase == PROMOTING && primary == i && at[i].role != STRAY && (reached[i] == 0 || broken(reverted_disk_promoted)) ->
       lost_acks = false;
       for (k : 0 .. WRITES - 1) { lost_acks = lost_acks || (acked[k] != 0 && acked[k] != at[i].log[k]) };
       assert(!lost_acks);
       at[i].timeline = nextTimeline(i); timelineOf[epoch] = at[i].timeline;
       at[i].role = PRIMARY; at[i].source = 0; at[i].epoch = epoch; promoted = epoch; phase = ACTIVE }

  /* Rule 6. The leader seals the instance first. */
  :: d_step { phase == ACTIVE && primary != i && at[i].role == DETACHED && lateTo == NONE &&
       at[primary].role == PRIMARY && at[primary].epoch == epoch ->
       at[i].promised = epoch;
       if :: !broken(reverted_disk_follows) -> checkProgress(i) :: else fi;
       checkHistory(i);
       e = epoch;
       do
       :: e != at[i].epoch && e != 0 && parent[e] != at[i].epoch -> e = parent[e]
       :: else -> break
       od;
       if
       :: inHistory && (e == at[i].epoch || (e != 0 && at[i].length <= fork[e]) || broken(no_rewind)) ->
          lateTo = i; lateEpoch = epoch; lateSource = primary
       :: else -> copyFromPrimary(i); startFollowing(i, epoch, primary)
       fi }
  :: d_step { lateTo == i ->
       if
       :: at[i].role == DETACHED && (lateEpoch >= at[i].promised || broken(older_order_obeyed)) -> startFollowing(i, lateEpoch, lateSource)
       :: else
       fi;
       lateTo = NONE; lateEpoch = 0; lateSource = 0 }
  /* Rule 5. */
  :: d_step { phase == ACTIVE && joining[i] && streams(i) && at[i].epoch == epoch && at[i].length == at[primary].length ->
       joining[i] = false }
  od
}

init {
  atomic {
    c_code { mutant = atoi(getenv("MUTANT")); variant = atoi(getenv("VARIANT")); };
    at[0].role = PRIMARY; at[0].epoch = 1; at[0].promised = 1;
    startFollowing(1, 1, 0); startFollowing(2, 1, 0);
    run instance(0); run instance(1); run instance(2)
  }
end:
  do
  /* With timelines, a fourth epoch has too many states. */
  :: d_step { phase != SEALING && epoch < EPOCHS && (variant != PROMOTED || epoch < 3) -> epoch++; phase = SEALING }
  od
}
