//! Plain data types: commands, stored records, replies and events. None of them depends on the state.

#[macro_use]
mod named;

mod action;
mod action_selector;
mod alert;
mod backfill;
mod backoff;
pub(crate) mod bounds;
mod calendar;
mod capacity;
mod claim;
mod command;
mod compaction;
mod consequence;
mod cron;
mod debounce;
mod declaration;
mod declared;
mod defaulted;
mod detail;
mod disconnect;
mod environment;
mod event;
mod exemption;
mod failure;
mod family;
mod flow;
#[cfg(test)]
mod fuzz;
mod health;
mod id;
mod identity;
mod job;
mod labels;
mod level;
pub mod limits;
mod lines;
mod maintenance;
mod members;
mod memory;
mod name;
mod notification;
mod options;
mod outcome;
mod parameters;
mod pause;
mod placement;
mod policy;
mod quota;
mod remote;
pub(crate) mod replay;
mod result;
mod revision;
mod rewind;
mod rule;
mod saturation;
mod scheduled;
mod secret;
mod selector;
mod series;
mod settings;
mod signature;
mod slow;
mod stats;
mod status;
mod submission;
mod team;
mod throttle;
mod time;
mod token;
mod trigger;
mod usage;
mod values;
mod waiting;
mod worker;
mod workflow;

pub use action::{
    ActionConfig, ActionOffer, ActionTraits, BACKUP_ACTION, BUILT_IN_ACTIONS, OnWorkerLoss,
};
pub use action_selector::ActionSelector;
pub use alert::{
    Alerts, ClusterAlerts, Notifier, Notify, Occasion, SENDER_EXIT_REFUSED, SENDER_PREFIX, Subject,
};
pub use backfill::{
    Backfill, BackfillChange, BackfillCounts, BackfillStatus, BackfillTicks, CronPeriod,
    NewBackfill, Rerun,
};
pub use backoff::Backoff;
pub use bounds::offers_within_limits;
pub use calendar::{AllowedDays, Calendar, Day};
pub use capacity::CapacityMap;
pub use claim::ClaimScope;
pub use command::{Bulk, Command, Exit, ExitCause, Finished, NewJob, Offer, Registration};
pub use compaction::{COMPACTION_ACTION, Compaction, Retention};
pub use consequence::{Budget, Consequence, ConsequenceKind};
pub use cron::{
    Cron, CronKey, CronKind, CronPolicy, Firing, Missed, NewCron, Overlap, Passed, Pause,
    PeriodOutcome, Periods, Shift, Skip, SkipReason, TickCounts, TickHistory, TickOutcome,
    TickPeriod, TickRecord, Ticked, TimeRange,
};
pub use debounce::{Debounce, Replace};
pub use declaration::{Declaration, Declarations, Mismatch};
pub(crate) use declaration::{InvalidParameter, ParameterProblem};
pub use declared::{Declare, DeclaredAction, DeclaredChange, DeclaredOffer};
pub use defaulted::{DefaultedField, DefaultedFields};
pub use detail::Detail;
pub(crate) use detail::Phrase;
pub use disconnect::{
    Claims, DISCONNECT_TIMEOUT_MAX, DISCONNECT_TIMEOUT_PINNED, Disconnect, DisconnectedRun,
    Previous,
};
pub(crate) use environment::unpassable_parameter;
pub use environment::{
    check_environment, check_large_environment, fits_environment, variable_name,
};
pub use event::{Event, Topic};
pub use exemption::Exemption;
pub use failure::{CauseId, FailedJob, FailureGroup, FailureKey, LastError, RemovedWork};
pub use family::{ChildSubmission, Children, Ending, NumberedChild, Parent};
pub use flow::{
    After, Approval, AwaitedDay, Conclusion, DayWait, Decision, EndKind, EndReason, FanOut, Flow,
    Item, ItemCounts, Items, JobRole, PendingItems, Predecessor, Start, StepContext, StepFailure,
    StepLink, StepRecord, StepState, StepVersion, WorkflowRun, Workspace, WorkspaceLink,
};
pub use health::{Alarm, CheckRun, Failing, Health, LastRun, Report};
pub use id::{
    ActionConfigId, BackfillId, CronId, Epoch, Generation, Incarnation, JobId, LeaseId,
    MaintenanceId, ParseIdError, TokenId, WorkerId,
};
pub use identity::{ActionId, ScheduleId, StoredJob, SubjectId, SubjectName, TeamId};
pub use job::{Attempt, AttemptEnd, CronLink, Job, JobExtra, JobSpec, LazyExtra, RetryChain};
pub use labels::{Labels, check_labels};
pub use level::{Feature, Level};
pub use lines::{Line, LineBatch, NewLines, OutputChunk, Stream};
pub use maintenance::{Hold, Maintenance, NewMaintenance};
pub use members::{Invitation, Joiner, MemberRole, MembersChange, MembersRefusal};
pub use name::{ActionName, ScheduleName, SetName, TeamName};
pub use notification::{Notification, Storm};
pub use options::JobOptions;
pub use outcome::{Accepted, Outcome, Refusal, Reply};
pub(crate) use outcome::{Answer, Events};
pub use parameters::{Names, Parameters};
pub use pause::{Pause as QueuePause, QueueStatus};
pub use placement::{ParsePreferError, Placement, Prefer};
pub use policy::{Policy, Priority, UniqueUntil};
pub use quota::{Quota, QuotaUse, ReserveUse, TeamReserve, TeamWait};
pub use remote::{
    RemoteIdentity, RemoteWorkerRefusal, RemoteWorkersChange, RemovedWorker, WorkerInvitation,
};
pub use replay::OldRule;
pub use replay::holes::Holes;
pub use result::JobResult;
pub use revision::{LastRevision, NewRevision, Revision, RevisionNote};
pub(crate) use rewind::Rewind;
pub use rewind::{CronReset, TickRange, TimeJump, TimeReset};
pub use rule::{DeclaredRule, Rule, RuleKey, SET_DEFAULT};
pub use saturation::{Bottleneck, SATURATED_ACTIONS_MAX, SATURATION_TTL, Saturated, Saturation};
pub use scheduled::{Origin, RunOptions, ScheduledTime};
pub use secret::{
    Ciphertext, SecretId, SecretKey, SecretRefusal, SecretsChange, SharedSecretKind,
    SharedSecretLines, StoredSecret, WEBHOOK_SECRET_PREFIX, WrappedKey,
};
pub use selector::{ParseSelectorError, Selector};
pub use series::SeriesPlace;
pub use settings::{Change, Settings, SettingsChange};
pub use signature::{Misfit, Signature};
pub use slow::{LongRun, Slow};
pub use stats::{FinishedRun, Histogram, Percentiles, Period, Stats};
pub use status::Status;
pub use submission::{NewJobExtra, TraceContext};
pub use team::{GRANTS_MAX, Grants, TEAM_MEMBERS_MAX, TEAMS_MAX, Team, TeamAccount};
pub use throttle::{
    ActionLimits, Bucket, KeyPart, KeyRecord, KeyRecords, KeyWait, Limit, PerKey, Rate,
};
pub use time::{ParseTimeoutError, Span, Timeout, Timestamp};
pub use token::{FIRST_USER, NewToken, RUN_TOKEN_PREFIX, Role, Token, TokenHash};
pub use trigger::{SignatureScheme, Trigger};
pub use usage::{Progress, ReportedProgress, Usage};
pub use values::ValueRules;
pub use waiting::{Loan, Reservation, RunWait};
pub use worker::{Draining, Fencing, Profile, Worker, WorkerStatus};
pub use workflow::{
    Adopted, ForEach, Repairs, Resume, Step, StepError, StepKind, Template, WaitBy, When, Workflow,
    encoding_of_list, is_encoding,
};
pub(crate) use workflow::{
    BoundTemplate, JsonReader, Scope, Selection, digest, items_of, json_field,
};
